"use strict";
// One setting: its label, its input and its help.

const SLIDER_STEPS = 1000;

/** Converts between values and slider positions. Wide ranges are logarithmic, with 0 at the left. */
function scaleOf([least, most], step) {
  if (most - least <= 1000 * step) {
    const place = (value) => ((value - least) / (most - least)) * SLIDER_STEPS;
    const value = (place) => {
      const rough = least + (place / SLIDER_STEPS) * (most - least);
      return Number((Math.round(rough / step) * step).toFixed(6));
    };
    return { place, value };
  }
  const first = Math.max(least, 1);
  const span = Math.log(most / first);
  const place = (value) =>
    value < first ? 0 : 1 + (Math.log(value / first) / span) * (SLIDER_STEPS - 1);
  const value = (place) => {
    if (place < 1 && least < first) return least;
    const exact = first * Math.exp((Math.max(0, place - 1) / (SLIDER_STEPS - 1)) * span);
    const rounded = Number(exact.toPrecision(2));
    return Math.min(most, Math.max(least, step >= 1 ? Math.round(rounded) : rounded));
  };
  return { place, value };
}

/** A product without binary rounding errors. */
const scaled = (value, factor) => Number((value * factor).toPrecision(12));

/**
 * A row that sets one value, which it displays multiplied by `scale`. `turned` gets the new value,
 * or null for the default. `show` displays a value, and marks it if it is not the default.
 */
function dial({ name, label, about, limits, step = 1, scale = 1, choices, turned }) {
  const id = `dial-${name.replaceAll(".", "-")}`;
  const field = { id, "aria-describedby": `${id}-help` };
  const reset = h(
    "button",
    {
      type: "button",
      class: "usual",
      "aria-label": `Reset ${label}`,
      title: "Reset",
      onclick: () => turned(null),
    },
    "↺",
  );
  const row = h(
    "div",
    { class: "dial", "data-dial": name },
    h("label", { for: id }, capital(label)),
  );
  let show;
  if (choices) {
    const options = choices.map((each) => h("option", { value: each }, words(each)));
    const choice = h("select", { ...field, onchange: () => turned(choice.value) }, options);
    row.append(choice, reset);
    show = (value) => (choice.value = value);
  } else if (limits) {
    const { place, value } = scaleOf(limits, step);
    const [min, max] = limits.map((limit) => scaled(limit, scale));
    const exact = h("input", {
      ...field,
      type: "number",
      min,
      max,
      step: step === 1 && scale > 1 ? scale : "any",
    });
    const slider = h("input", { type: "range", min: 0, max: SLIDER_STEPS, "aria-label": label });
    const submit = () => turned(exact.value === "" ? null : scaled(exact.valueAsNumber, 1 / scale));
    exact.addEventListener("change", submit);
    slider.addEventListener("input", () => {
      exact.value = scaled(value(slider.valueAsNumber), scale);
      submit();
    });
    row.append(exact, reset, slider);
    show = (value) => {
      for (const [input, wanted] of [
        [exact, scaled(value, scale)],
        [slider, Math.round(place(value))],
      ]) {
        if (input !== document.activeElement && input.valueAsNumber !== wanted)
          input.value = wanted;
      }
    };
  } else {
    const tick = h("input", { ...field, type: "checkbox", onchange: () => turned(tick.checked) });
    row.append(tick, reset);
    show = (value) => (tick.checked = value);
  }
  row.append(h("p", { id: `${id}-help`, class: "quiet" }, explained(about)));
  return {
    row,
    show(value, isChanged) {
      show(value);
      row.classList.toggle("changed", isChanged);
    },
  };
}
