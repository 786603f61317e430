// The cursor and the selection of a timeline, for the pointer and the keyboard.

/** A Unix time in seconds as the time of day in UTC. */
const clock = (second) => new Date(second * 1000).toISOString().slice(11, 19);

/** By how many columns each key moves the cursor. */
const STEPS = { ArrowLeft: -1, ArrowRight: 1, PageUp: -10, PageDown: 10 };

class Timeline {
  /** `choose` gets a period as [from, to] in Unix seconds, or null. A report has no `choose`. */
  constructor(view, choose) {
    this.view = view;
    this.choose = choose;
    this.plot = view.querySelector(".plot");
    this.overlay = view.querySelector(".overlay");
    this.measure = 0;
    /** The start of the column with the cursor, and of the one where selecting began. */
    this.cursor = null;
    this.anchor = null;
    this.selection = null;

    this.plot.addEventListener("pointerdown", (event) => this.onPress(event));
    this.plot.addEventListener("pointermove", (event) => this.onMove(event));
    this.plot.addEventListener("pointerup", () => this.finishSelecting());
    this.plot.addEventListener("pointercancel", () => this.dropCursor());
    this.plot.addEventListener("pointerleave", () => this.dropCursor());
    this.plot.addEventListener("blur", () => this.dropCursor());
    this.plot.addEventListener("keydown", (event) => this.onKey(event));
    this.plot.addEventListener("keyup", ({ key }) => key === "Shift" && this.finishSelecting());
    view.addEventListener("click", ({ target }) => {
      if (target.dataset.measure == null) return;
      this.measure = Number(target.dataset.measure);
      this.update();
    });
    this.update();
  }

  /** Reads the axis again, after the charts were replaced. */
  update() {
    const data = this.plot.querySelector("script");
    this.axis = data && JSON.parse(data.textContent);
    this.plot.querySelectorAll(".heat").forEach((map, place) => {
      map.hidden = place !== this.measure;
    });
    for (const button of this.view.querySelectorAll("[data-measure]")) {
      button.setAttribute("aria-pressed", String(button.dataset.measure === `${this.measure}`));
    }
    this.draw();
  }

  /** The start of the column at `place`, or of the nearest one. */
  column(place) {
    const { from, step, count } = this.axis;
    return from + step * Math.min(Math.max(Math.floor(place), 0), count - 1);
  }

  place(second) {
    return (second - this.axis.from) / this.axis.step;
  }

  /** The period from the anchor to the cursor, both included. */
  marked() {
    const ends = [this.anchor ?? this.cursor, this.cursor];
    return [Math.min(...ends), Math.max(...ends) + this.axis.step];
  }

  draw() {
    if (!this.axis) return;
    const share = (second) => Math.min(Math.max(this.place(second) / this.axis.count, 0), 1);
    const lay = (name, period) => {
      const element = this.overlay.querySelector(name);
      element.hidden = !period || share(period[0]) === share(period[1]);
      if (element.hidden) return;
      element.style.left = `${100 * share(period[0])}%`;
      element.style.right = `${100 - 100 * share(period[1])}%`;
    };
    lay(".cursor", this.cursor == null ? null : [this.cursor, this.cursor + this.axis.step]);
    lay(".selection", this.anchor == null ? this.selection : this.marked());
  }

  /** The cursor's column in words: the curves, or these rows of the heat map. */
  readout(rows) {
    const place = Math.floor(this.place(this.cursor));
    const lines = rows.filter(({ values }) => values[place]);
    const [from, to] = this.marked();
    const words = lines.map(({ name, values }) => `${name}: ${values[place]}`);
    return [`${clock(from)} to ${clock(to)}`, ...words].join("\n");
  }

  /** Moves the cursor to the pointer. Returns whether that is over the axis. */
  follow({ clientX }) {
    const { left, width } = this.overlay.getBoundingClientRect();
    const isOver = this.axis != null && (clientX >= left || this.anchor != null);
    this.cursor = isOver ? this.column(((clientX - left) / width) * this.axis.count) : null;
    this.draw();
    return isOver;
  }

  onPress(event) {
    if (event.button !== 0 || event.target.closest("button") || !this.follow(event)) return;
    if (!this.choose) return;
    this.anchor = this.cursor;
    this.plot.setPointerCapture(event.pointerId);
  }

  onMove(event) {
    if (event.target.closest("button") || !this.follow(event)) return this.dropCursor();
    // The page's own tooltip would replace this one.
    event.stopPropagation();
    const isOverHeat = event.target.closest(".heat") != null;
    const rows = isOverHeat ? this.axis.heat[this.measure] : this.axis.curves;
    this.showBeside(this.readout(rows), event.clientX, event.clientY);
  }

  /** Shows the tooltip beside a point, so that it does not hide the column. */
  showBeside(words, x, y) {
    showTip(words, x, y);
    const { width, height } = tip.getBoundingClientRect();
    tip.style.left = `${Math.max(x + width + 24 < innerWidth ? x + 16 : x - width - 16, 0)}px`;
    tip.style.top = `${Math.max(Math.min(y, innerHeight - height - 8), 0)}px`;
  }

  finishSelecting() {
    if (this.anchor == null) return;
    const period = this.marked();
    this.anchor = null;
    this.choose(period);
  }

  dropCursor() {
    this.cursor = null;
    this.anchor = null;
    showTip(null);
    this.draw();
  }

  onKey(event) {
    if (event.target !== this.plot || !this.axis || event.ctrlKey || event.altKey) return;
    const { count } = this.axis;
    const steps = { ...STEPS, Home: -count, End: count };
    const isEnter = event.key === "Enter" && this.choose != null;
    if (!(event.key in steps) && !isEnter) return;
    event.preventDefault();
    const before = this.cursor ?? this.column(count);
    if (this.choose && (event.shiftKey || isEnter)) this.anchor ??= before;
    this.cursor = this.column(this.place(before) + (steps[event.key] ?? 0));
    if (isEnter) this.finishSelecting();
    this.draw();

    const words = this.readout([...this.axis.curves, ...this.axis.heat[this.measure]]);
    const { left, top } = this.overlay.querySelector(".cursor").getBoundingClientRect();
    this.showBeside(words, left, Math.max(top, 60));
    document.getElementById("spoken").textContent = words;
  }
}
