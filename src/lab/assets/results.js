"use strict";
// The results of the whole run: what went wrong, its figures, comparisons and files.

const FIGURE_HELP = {
  messages_per_commit:
    "A *commit* is a write that a majority has stored. " +
    "The minimum also counts the messages that an idle leader must send, " +
    "so a single write can need less.",
  messages_per_read: "A read only fetches data.",
  idle_messages_per_second: "These are sent while there are no requests.",
  p50_latency_us: "Half of all answers come within the *median latency*.",
  p99_latency_us: "The *99th percentile* covers 99 of 100 answers.",
  leaderless_us: "No write can finish in this time.",
  syncs_per_commit: "A *sync* waits until the disk has stored the data.",
  stored_bytes_per_commit: "This counts the disks of all servers.",
};
const EXPORTS = {
  report: "Report (HTML)",
  trace: "Trace for Perfetto",
  scenario: "Scenario (JSON)",
  profile: "Profile (TOML)",
};
/** A chart that needs further runs is drawn only after the settings have rested this long. */
const CHART_PAUSE_MS = 300;

/** Returns a function that redraws the chart in the fold `id`, as soon as someone can see it. */
function chartOnDemand(id) {
  const place = part(id).lastChild;
  let [timer, request, isSeen, isStale] = [null, null, false, false];
  function update() {
    if (!isStale || !isSeen || !part(id).open) return;
    isStale = false;
    place.textContent = "Running…";
    timer = setTimeout(async () => {
      request = new AbortController();
      const answer = await ask(`/${id}`, request.signal);
      if (answer?.refused != null) place.textContent = answer.refused;
      else if (answer) place.innerHTML = answer.chart;
      enliven(null, place);
    }, CHART_PAUSE_MS);
  }
  part(id).addEventListener("toggle", update);
  new IntersectionObserver((changes) => {
    isSeen = changes.at(-1).isIntersecting;
    update();
  }).observe(part(id));
  return () => {
    clearTimeout(timer);
    request?.abort();
    isStale = true;
    update();
  };
}

const results = (() => {
  /** The suggestion that was last tried, and the settings that it led to. */
  let tried = null;
  const charts = ["frontier", "spread"].map(chartOnDemand);

  function showOutcome({ problems, outcome, report }) {
    const { puts, reads, messages } = report.run;
    const totals = `The servers answered ${counted(puts + reads, "request")} and sent each other ${counted(messages, "message")}.`;
    const wrong = problems
      .join(" ")
      .replace(/\b(put|get)(?=s?\b)/g, (word) => (word === "put" ? "write" : "read"));
    setText(part("outcome"), `${wrong} ${totals}`.trim());
    part("outcome").classList.toggle("bad", problems.length > 0 && !report.run.verdict?.passed);
    part("failures").replaceChildren(...(outcome?.faults ?? []).map((line) => h("li", {}, line)));
  }

  function showFigures({ headline, before }) {
    const card = ({ name, title, value, floor, floor_means, is_time }) => {
      const amount = (value) => (is_time && value != null ? time(value) : number(value));
      const was = before?.headline.find((other) => other.name === name);
      return h(
        "div",
        { class: "figure", "data-figure": name },
        h("h3", {}, capital(title)),
        h("span", { class: "value" }, amount(value)),
        floor != null &&
          value != null &&
          h(
            "span",
            { class: "word", tabindex: 0, "data-tip": `The theoretical minimum: ${floor_means}.` },
            `minimum for this run: ${amount(floor)}`,
          ),
        was && h("p", {}, `${activeLesson()?.sides[0] ?? "Before"}: ${amount(was.value)}`),
        h("p", { class: "quiet" }, explained(FIGURE_HELP[name] ?? "")),
      );
    };
    part("figures").replaceChildren(...headline.map(card));
  }

  function showChanges({ changes, before, report }) {
    const place = part("difference_of_runs");
    place.innerHTML = changes ?? "";
    part("compare").ariaPressed = String(link.has("against"));
    if (!changes) return;
    const section = place.firstElementChild;
    // That table repeats the figures above.
    const figures = [...section.children].find(({ textContent }) => textContent === "Figures");
    figures.nextElementSibling.remove();
    figures.remove();
    if (tried?.link === link.toString()) {
      const saved = before.report.run.messages - report.run.messages;
      section.append(
        h(
          "p",
          { id: "promised" },
          `The change was expected to save ${number(tried.saving, 0)} messages, and saved ${number(saved)}.`,
        ),
      );
    }
    if (link.has("from")) {
      const undo = () => turn({ ...without("then."), from: null, against: null }, true);
      section.append(
        h(
          "p",
          {},
          `Changes to the servers' settings apply from ${moment(link.get("from") * 1e6)} on. For a loss from then on, add that fault on the timeline. `,
          button("Undo the fork", undo),
        ),
      );
    }
  }

  function showSuggestions({ report }) {
    const item = ({ title, changes, expected_saving: saving }) => {
      const apply = () => {
        const advised = changes.map((change) => [settingKey(change.knob), change.to]);
        turn({ against: ownLink(), ...Object.fromEntries(advised) }, true);
        tried = { saving, link: link.toString() };
      };
      return h(
        "li",
        {},
        `${title}: an estimated ${number(saving, 0)} messages. `,
        button("Try it", apply),
      );
    };
    const items = report.findings.filter(({ changes }) => changes.length > 0).map(item);
    part("suggestions").hidden = items.length === 0;
    part("suggestions").lastChild.replaceChildren(...items);
  }

  function showFiles({ command, remarks }) {
    const query = ownLink();
    part("report").href = `/report?${query}`;
    const links = Object.entries(EXPORTS).map(([file, name]) =>
      h("a", { href: `/export/${file}?${query}`, download: true }, name),
    );
    part("save")
      .querySelector(".controls")
      .replaceChildren(...links);
    setText(part("run"), [command, ...remarks].join("\n"));
  }

  part("report").addEventListener("click", () => {
    part("report").target = `report ${document.documentElement.dataset.theme ?? ""}`;
  });
  part("compare").addEventListener("click", () =>
    turn({ against: link.has("against") ? null : ownLink() }, true),
  );
  part("fork").addEventListener("click", () =>
    turn({ against: ownLink(), from: Math.round(watch.moment() / 1000) / 1000 }, true),
  );

  return (picture) => {
    for (const show of [showOutcome, showFigures, showChanges, showSuggestions, showFiles, ...charts])
      show(picture);
  };
})();
