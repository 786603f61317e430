"use strict";
// Makes the sections of a report interactive.

const [reports, difference] = ["reports", "difference"].map((id) =>
  JSON.parse(document.getElementById(id).textContent),
);

/** The menu that selects which numbers the matrix shows. */
function choiceOfLinks(report, figure) {
  const [cells, numbers, scale] = [".mark", ".aside", ".legend span"].map((name) => [
    ...figure.querySelectorAll(name),
  ]);
  const ofSimulator = report.run.engine === "external" ? [] : ["counted", "unread", "lost"];
  const choice = h(
    "select",
    { "aria-label": "what the matrix shows", onchange: show },
    ["sent", "bytes", "received", ...ofSimulator].map((what) => h("option", {}, what)),
  );
  function show() {
    const values = report.links.map((link) => link[choice.value]);
    const most = Math.max(1, ...values);
    const tint = (value) => Math.ceil((scale.length * value) / most);
    cells.forEach((cell, at) => {
      const colour = values[at] > 0 ? `accent tint-${tint(values[at])}` : "soft";
      cell.setAttribute("class", `mark fill-${colour}`);
    });
    numbers.forEach((text, at) => {
      text.textContent = number(values[at]);
      text.classList.toggle("fill-on-accent", tint(values[at]) > 2);
      text.classList.toggle("fill-ink", tint(values[at]) <= 2);
    });
    scale.forEach((entry, at) => {
      entry.lastChild.textContent = `up to ${number(Math.floor((most * (at + 1)) / scale.length))}`;
    });
  }
  return h("div", { class: "controls" }, h("label", {}, "show", choice));
}

/** Adds tooltips and controls to the charts of a report. */
function enliven(report, sections) {
  // Show tooltips at once, without the browser's delay.
  for (const title of sections.querySelectorAll("figure title")) {
    title.parentNode.dataset.tip = title.textContent;
    title.remove();
  }
  const matrix = sections.querySelector("[data-chart=matrix]");
  matrix?.before(choiceOfLinks(report, matrix));
}
