"use strict";
// Shared helpers: element builders, number formats, the tooltip and the theme.

/** An element; text among its children stays text, whatever it contains. */
function h(name, attributes, ...children) {
  return fill(document.createElement(name), attributes, children);
}

/** The same in SVG. */
function s(name, attributes, ...children) {
  return fill(document.createElementNS("http://www.w3.org/2000/svg", name), attributes, children);
}

function fill(element, attributes, children) {
  for (const [key, value] of Object.entries(attributes ?? {})) {
    if (key.startsWith("on")) element.addEventListener(key.slice(2), value);
    else if (value !== false && value != null)
      element.setAttribute(key, value === true ? "" : value);
  }
  element.append(...children.flat(9).filter((child) => child != null && child !== false));
  return element;
}

/** Creating a format is much slower than using it. */
const numberFormats = {};

/** A number for people; one too small for its digits keeps one significant digit, so that only 0 is 0. */
function number(value, digits = 2) {
  if (value == null) return "–";
  const tiny = value !== 0 && Math.abs(value) < 0.5 * 10 ** -digits;
  const options = tiny ? { maximumSignificantDigits: 1 } : { maximumFractionDigits: digits };
  return (numberFormats[tiny ? "tiny" : digits] ??= new Intl.NumberFormat("en", options)).format(
    value,
  );
}

const counted = (count, one) => `${number(count)} ${one}${count === 1 ? "" : "s"}`;

// The lab replaces `time`, `moment` and `replica` with its own wording.

/** Microseconds in a fitting unit. */
let time = (us) => {
  const size = Math.abs(us);
  if (size >= 1e6) return `${number(us / 1e6)}\u00a0s`;
  if (size >= 1e3) return `${number(us / 1e3)}\u00a0ms`;
  return `${number(us, 0)}\u00a0µs`;
};

/** A moment of the run: 3 digits give milliseconds, and 6 give microseconds. */
let moment = (us, digits = 3) => `${(us / 1e6).toFixed(digits)}\u00a0s`;

const words = (name) => name.replaceAll("_", " ");
let replica = (rank) => rank.toString(16).toUpperCase().padStart(4, "0");

const tip = document.getElementById("tip");

function showTip(text, x, y) {
  tip.hidden = text == null;
  if (tip.hidden) return;
  tip.textContent = text;
  const { width, height } = tip.getBoundingClientRect();
  const left = Math.min(Math.max(8, x - width / 2), innerWidth - width - 8);
  Object.assign(tip.style, {
    left: `${left}px`,
    top: `${y > height + 24 ? y - height - 14 : y + 20}px`,
  });
}

for (const type of ["pointermove", "pointerdown"]) {
  addEventListener(type, (event) => {
    showTip(event.target.closest?.("[data-tip]")?.dataset.tip, event.clientX, event.clientY);
  });
}
addEventListener("focusin", ({ target }) => {
  // A tap also moves the focus, after it has shown its own tip.
  if (!target.matches(":focus-visible")) return;
  if (target.dataset?.tip == null) return showTip(null);
  const { x, y, width } = target.getBoundingClientRect();
  showTip(target.dataset.tip, x + width / 2, y);
});
addEventListener("scroll", () => showTip(null), { passive: true });

document.getElementById("theme").addEventListener("click", () => {
  const root = document.documentElement;
  const dark = root.dataset.theme
    ? root.dataset.theme === "dark"
    : matchMedia("(prefers-color-scheme: dark)").matches;
  root.dataset.theme = dark ? "light" : "dark";
  // A window keeps its name through reloads and links. A page in a file may have no storage.
  window.name = root.dataset.theme;
});
// A window that the lab has opened has a longer name, which ends with the lab's theme.
const namedTheme = window.name.match(/(?:^| )(light|dark)$/)?.[1];
if (namedTheme) document.documentElement.dataset.theme = namedTheme;
