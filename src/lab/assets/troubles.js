"use strict";
// The timeline, where faults are added, dragged and edited. The leaderships are drawn below them.

/** The keys of the link that hold events and faults with an end. */
const LISTS = ["events", "network.faults"];
const LANE_PX = 30;
/** How far an arrow key moves a fault, in seconds. */
const NUDGE_S = 0.1;

/** The faults of the scenario, each with the list that holds it. */
function troublesOf(scenario) {
  return LISTS.flatMap((list) =>
    (valueAt(scenario, list) ?? []).map((trouble, place) => ({ list, place, trouble })),
  );
}

/** Whether a fault that lasts has no end within any run. */
const isEndless = ({ time, lasts }) => time + lasts >= catalogue.most_seconds;

function nameOf({ type, lasts }) {
  if (type === "crash" && lasts === 0) return "restart";
  if (type === "crash" && lasts >= catalogue.most_seconds) return "crash";
  return catalogue.troubles.find(([, known]) => known.type === type)?.[0] ?? words(type);
}

/** Whether the fault `later` restarts the server that `earlier` has crashed. */
const endsCrash = (later, earlier) =>
  nameOf(later) === "restart" &&
  earlier.type === "crash" &&
  later.replica === earlier.replica &&
  later.time > earlier.time;

/** The timeline. `momentOf` returns the player's moment, and `seek` moves it. */
function timeline(momentOf, seek) {
  const section = document.getElementById("troubles");
  const bar = h("div", { class: "lanes" });
  const marks = h("div", { class: "events" });
  const editor = h("div", { class: "controls" });
  const cursor = h("div", { class: "cursor" });
  const add = h(
    "select",
    { "aria-label": "add a fault", onchange: put },
    h("option", { value: "" }, "Add a fault…"),
    catalogue.troubles.map(([name], place) => h("option", { value: place }, name)),
  );
  let scenario = null;
  let length = 1;
  let width = 600;
  /** The list and place of the fault that is being changed. */
  let chosen = null;
  const begin = () => scenario.start_wait ?? 5;
  const percent = (seconds) => `${Math.min(100, Math.max(0, (100 * seconds) / length))}%`;
  const listed = (list) => structuredClone(valueAt(scenario, list) ?? []);
  const allListed = () => Object.fromEntries(LISTS.map((name) => [name, listed(name)]));
  const rounded = (seconds) => Math.max(0, Math.round(seconds * 1000) / 1000);

  /** Changes one fault, and draws it without waiting for the run. */
  function change({ list, place }, changes) {
    const troubles = listed(list);
    troubles[place] = { ...troubles[place], ...changes };
    if (list === LISTS[0]) scenario.events = troubles;
    else scenario.network.faults = troubles;
    draw();
    turn({ [list]: troubles });
  }

  /** Gives a fault a time that is typed in. Unlike a drag, that can precede the first request. */
  function move({ list, place }, ms) {
    const time = scenarioTime(scenario, Math.max(0, ms) * 1000);
    const lists = allListed();
    lists[list][place].time = time;
    replaceTroubles(scenario, time, ...Object.values(lists));
  }

  function put() {
    const [, trouble] = catalogue.troubles[add.value];
    add.value = "";
    const list = trouble.lasts == null ? LISTS[0] : LISTS[1];
    const lists = allListed();
    const time = scenarioTime(scenario, momentOf());
    lists[list].push({ ...trouble, time });
    chosen = { list, place: lists[list].length - 1 };

    // The end of a partition also reconnects the servers that were isolated.
    const [events, faults] = Object.values(lists);
    const isolates = (it) => it.type === "split" && it.time <= time && time < it.time + it.lasts;
    const ending = trouble.type === "part_end" ? faults.filter(isolates) : [];
    replaceTroubles(scenario, time, events, endedAt(time, faults, ending));
  }

  function remove({ list, place }) {
    chosen = null;
    turn({ [list]: listed(list).toSpliced(place, 1) }, true);
  }

  /** A fault that can be dragged, and a handle at the end of one that lasts. */
  function pill(entry, lane) {
    const { trouble } = entry;
    const from = begin() + trouble.time;
    const name = nameOf(trouble);
    const hasEnd = trouble.lasts != null && !isEndless(trouble);
    const until = hasEnd ? ` for ${time(trouble.lasts * 1e6)}` : "";
    const told = `${name} at ${moment(from * 1e6)}${until}`;
    const isChosen = chosen?.list === entry.list && chosen.place === entry.place;
    const button = h(
      "button",
      { type: "button", "aria-label": told, "aria-pressed": isChosen, disabled: catalogue.kept },
      name,
    );
    Object.assign(button.style, { left: percent(from), top: `${lane * LANE_PX}px` });
    const delays = listed(entry.list)
      .filter((later) => endsCrash(later, trouble))
      .map((restart) => restart.time - trouble.time);
    if (trouble.lasts != null)
      button.style.minWidth = percent(Math.min(trouble.lasts, length - from, ...delays));
    const secondsAt = (event) => {
      const box = bar.getBoundingClientRect();
      return ((event.clientX - box.left) / box.width) * length;
    };
    button.addEventListener("pointerdown", (event) => {
      const box = button.getBoundingClientRect();
      const atEnd = trouble.lasts != null && box.right - event.clientX < 10;
      const offset = secondsAt(event) - from;
      // The button is replaced while it is dragged, so the bar follows the pointer.
      bar.setPointerCapture(event.pointerId);
      chosen = { list: entry.list, place: entry.place };
      bar.onpointermove = (moved) => {
        const at = secondsAt(moved);
        if (atEnd) change(entry, { lasts: rounded(Math.max(0.01, at - from)) });
        else change(entry, { time: rounded(at - offset - begin()) });
      };
      bar.onpointerup = () => {
        bar.onpointermove = bar.onpointerup = null;
        draw();
      };
    });
    button.addEventListener("click", () => {
      chosen = { list: entry.list, place: entry.place };
      draw();
    });
    button.addEventListener("keydown", (event) => {
      const by = { ArrowLeft: -NUDGE_S, ArrowRight: NUDGE_S }[event.key];
      if (by) change(entry, { time: rounded(trouble.time + by) });
      else if (event.key === "Delete" || event.key === "Backspace") remove(entry);
      else return;
      event.preventDefault();
    });
    return button;
  }

  /** Shows inputs for the chosen fault. */
  function edit() {
    const entry =
      chosen &&
      troublesOf(scenario).find(
        ({ list, place }) => list === chosen.list && place === chosen.place,
      );
    if (!entry) return editor.replaceChildren(add);
    const fields = Object.entries(entry.trouble).filter(([key]) => key !== "type");
    editor.replaceChildren(
      add,
      h("strong", {}, nameOf(entry.trouble)),
      ...fields.map(([key, value]) => {
        const isNumber = typeof value === "number" && key !== "replica";
        const isSeconds = ["time", "lasts"].includes(key);
        // A scenario counts from its first request, and the page's clock from the start.
        const offset = key === "time" ? begin() : 0;
        const text = isSeconds ? scaled(value + offset, 1000) : [value].flat().join(" ");
        const input = h("input", { type: isNumber ? "number" : "text", step: "any", value: text });
        input.addEventListener("change", () => {
          // An emptied field gets its number back.
          if (isNumber && input.value === "") return edit();
          if (key === "time") return move(entry, input.valueAsNumber);
          const ranks = () =>
            input.value
              .split(/[\s,]+/)
              .filter(Boolean)
              .map(Number);
          const one = isSeconds ? rounded(input.valueAsNumber / 1000) : parsed(input.value);
          change(entry, { [key]: Array.isArray(value) ? ranks() : one });
        });
        return h("label", {}, isSeconds ? `${key}, ms` : words(key.replace(/_ms$/, ", ms")), input);
      }),
      h("button", { type: "button", onclick: () => remove(entry) }, "Remove"),
    );
  }

  function draw() {
    const focused = bar.contains(document.activeElement);
    const ends = [];
    const pills = troublesOf(scenario).map((entry) => {
      const { trouble } = entry;
      const left = ((begin() + trouble.time) / length) * width;
      const room = Math.max(
        ((trouble.lasts ?? 0) / length) * width,
        8 * nameOf(trouble).length + 16,
      );
      let lane = ends.findIndex((end) => end <= left);
      if (lane < 0) lane = ends.length;
      ends[lane] = left + room;
      return pill(entry, lane);
    });
    bar.style.height = `${Math.max(1, ends.length) * LANE_PX}px`;
    bar.replaceChildren(...pills);
    if (focused) bar.querySelector("[aria-pressed=true]")?.focus();
    edit();
  }

  section.append(
    h("div", { class: "timeline" }, bar, marks, cursor),
    ...(catalogue.kept ? [] : [editor]),
  );
  new ResizeObserver(() => (width = bar.clientWidth || width)).observe(bar);
  marks.addEventListener("click", (event) => {
    const box = marks.getBoundingClientRect();
    seek(((event.clientX - box.left) / box.width) * length * 1e6);
  });
  return {
    show(picture) {
      length = picture.report.run.duration_us / 1e6;
      const led = leaderships(picture.report).map(({ from, to, member }) => {
        const mark = h("div", { class: "led", "data-tip": `${replica(member)} leads` });
        mark.style.left = percent(from / 1e6);
        mark.style.width = percent((to - from) / 1e6);
        return mark;
      });
      marks.replaceChildren(...led);
      // A fault that is being dragged is newer than the run.
      if (bar.onpointermove) return;
      scenario = structuredClone(picture.scenario);
      draw();
    },
    point(us) {
      cursor.style.left = percent(us / 1e6);
    },
  };
}
