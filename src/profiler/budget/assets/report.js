"use strict";
// Makes the sections of a report interactive.

const [reports, difference] = ["reports", "difference"].map((id) =>
  JSON.parse(document.getElementById(id).textContent),
);

/** The menu that selects which numbers the matrix shows. */
function choiceOfLinks(report, figure) {
  const [cells, numbers, scale] = [".mark", ".aside", ".scale"].map((name) => [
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
    const shade = (value) => Math.ceil((5 * value) / most) / 5;
    cells.forEach((cell, at) => cell.setAttribute("fill-opacity", shade(values[at])));
    numbers.forEach((text, at) => {
      text.textContent = number(values[at]);
      text.classList.toggle("fill-on-accent", shade(values[at]) > 0.6);
      text.classList.toggle("fill-ink", shade(values[at]) <= 0.6);
    });
    scale.forEach((text, at) => {
      text.textContent = number(Math.floor((most * (at + 1)) / scale.length));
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
