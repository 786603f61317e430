"use strict";
// Shows the selected run and handles navigation.

const runs = [...document.querySelectorAll("template.run")];
const contents = document.getElementById("contents");
let shown = null;

/** How many hops before and after the first message since a fork both diagrams show. */
const FORK_SHOWN_HOPS = [2, 30];

/** Both runs from the moment on from which the second has other settings. */
function forks() {
  const at = difference.forked_at_us;
  const sent = reports.flatMap((report) => report.space_time.messages.map(([sent]) => sent));
  const first = sent.reduce((first, next) => (next >= at && next < first ? next : first), Infinity);
  const shown = Number.isFinite(first) ? first : at;
  const hop = reports[0].trade_off.one_way_us || USUAL_HOP_US;
  const [before, after] = FORK_SHOWN_HOPS;
  const window = { from: shown - before * hop, to: shown + after * hop, peers: [] };
  return ["as it was", "with other settings"].map((how, place) =>
    spaceTime(reports[place], {
      ...window,
      id: `fork_${place}`,
      title: `From ${moment(at, 3)} on: ${how}`,
    }),
  );
}

/** The report that the URL names, with or without a window. */
const reportOfAddress = () =>
  windowOfAddress()?.report ?? reports[/^#run=(\d+)$/.exec(location.hash)?.[1]];

function choose(report) {
  shown = report;
  const run = document.importNode(runs[reports.indexOf(report)].content, true);
  if (difference) {
    // The header keeps the title of the difference.
    run.firstElementChild.remove();
  } else {
    document.querySelector("header > div").replaceWith(run.firstElementChild);
    document.title = `${document.getElementById("name").textContent}: message budget`;
  }
  enliven(report, run);
  run.getElementById("seconds").before(spaceTime(report));
  document.getElementById("run").replaceChildren(run);
  choices.forEach((button, at) =>
    button.setAttribute("aria-pressed", String(reports[at] === report)),
  );
  const close = () => {
    contents.open = false;
  };
  const link = (part) => {
    const heading = part.querySelector("h2");
    return h("a", { href: `#${part.id}`, onclick: close }, heading.dataset.name ?? heading.textContent);
  };
  contents
    .querySelector("nav")
    .replaceChildren(...[...document.querySelectorAll("main section")].map(link));
  showWindowOfAddress();
}

const choices = [...document.querySelectorAll("#runs tbody td:first-child")].map((cell, at) => {
  const onclick = () => {
    // This also forgets the other run's window, to which the page would scroll.
    history.replaceState(null, "", `#run=${at}`);
    choose(reports[at]);
  };
  const choice = h("button", { type: "button", onclick });
  choice.append(...cell.childNodes);
  cell.append(choice);
  return choice;
});
if (difference?.forked_at_us != null) document.getElementById("changes").after(...forks());
addEventListener("hashchange", () => {
  const report = reportOfAddress();
  if (report && report !== shown) choose(report);
  showWindowOfAddress();
});
addEventListener("click", (event) => {
  if (!contents.contains(event.target)) contents.open = false;
});
choose(reportOfAddress() ?? reports[0]);
