// Asks the server for the period that the URL names, and swaps in the parts that have changed. The
// server escapes every name.

const REFRESH_MS = 2000;
/**
 * An update waits for frozen members. If it takes this much longer than the fastest update, an old
 * good verdict loses its colour.
 */
const OVERDUE_MS = 700;
/** The shortest window that zooming leads to, in seconds. */
const MIN_WINDOW = 10;

class Console {
  constructor(view, isLive) {
    this.view = view;
    this.isLive = isLive;
    this.isPaused = false;
    /** The markup that each part last got, by its name. */
    this.received = new Map();
    /** Whether each trouble is unfolded, if someone has changed that. */
    this.unfolded = new Map();
    this.request = null;
    this.fastestMs = null;
    this.timer = null;
    this.timeline = new Timeline(view, (period) => this.select(period));

    addEventListener("click", ({ target }) => this.onClick(target.closest("button")));
    view.addEventListener("click", ({ target }) => {
      const trouble = target.closest("summary")?.parentNode;
      if (trouble) this.unfolded.set(trouble.dataset.trouble, !trouble.open);
    });
    addEventListener("keydown", ({ key }) => key === "Escape" && this.select(null));
    addEventListener("popstate", () => this.load());
    document.addEventListener("visibilitychange", () => this.follows() && this.load());
    this.showState();
    if (this.timeline.axis) this.loadLater();
    else this.load();
  }

  /** A number in the URL, or null. */
  field(name) {
    return Number(new URLSearchParams(location.search).get(name)) || null;
  }

  selection() {
    return this.field("from") && [this.field("from"), this.field("to")];
  }

  /** The verdict of a selected period must never pass for the present one. */
  follows() {
    const isInThePast = this.field("until") || this.selection();
    return this.isLive && !this.isPaused && !isInThePast && !document.hidden;
  }

  /** Sets these fields of the URL, removes those that are null, and shows the result. */
  go(fields) {
    const query = new URLSearchParams(location.search);
    for (const [name, value] of Object.entries(fields)) {
      if (value == null) query.delete(name);
      else query.set(name, value);
    }
    if (`${query}` !== location.search.slice(1)) history.pushState(null, "", `?${query}`);
    this.load();
  }

  select(period) {
    if (period || this.selection()) this.go({ from: period?.[0], to: period?.[1] });
  }

  onClick(button) {
    if (!button) return;
    const { last, from, to, action } = button.dataset;
    if (last) this.go({ last, until: null });
    if (from) this.select([from, to]);
    if (action === "clear") this.select(null);
    if (action === "zoom") {
      const [start, end] = this.selection();
      const margin = Math.ceil(Math.max(end - start, MIN_WINDOW) / 4);
      this.go({ last: end - start + 2 * margin, until: end + margin });
    }
    if (button.id === "all") this.go({ last: null, until: null });
    if (button.id === "pause") {
      this.isPaused = this.follows();
      if (this.isPaused) this.showState();
      else this.go({ from: null, to: null, until: null, ...(this.field("until") && { last: null }) });
    }
  }

  loadLater() {
    clearTimeout(this.timer);
    this.timer = setTimeout(() => this.follows() && this.load(), REFRESH_MS);
  }

  async load() {
    clearTimeout(this.timer);
    this.request?.abort();
    const request = (this.request = new AbortController());
    this.showState();
    const began = performance.now();
    const patienceMs = (this.fastestMs ?? 0) + OVERDUE_MS;
    const overdue = setTimeout(() => this.view.classList.add("overdue"), patienceMs);
    let failure = null;
    try {
      const response = await fetch(`view${location.search}`, { signal: request.signal });
      const text = await response.text();
      this.fastestMs = Math.min(this.fastestMs ?? Infinity, performance.now() - began);
      if (!response.ok) failure = text;
      // The charts must not move while someone marks a period in them.
      else if (this.timeline.anchor == null) this.swap(text);
    } catch {
      if (request.signal.aborted) return;
      failure = "laconic console does not answer. Has it ended?";
    } finally {
      clearTimeout(overdue);
    }
    this.view.classList.remove("overdue");
    this.showFailure(failure);
    this.showState();
    this.loadLater();
    document.body.dataset.shown = location.search;
  }

  /** An old verdict must not pass for the present one. */
  showFailure(failure) {
    const element = document.getElementById("failure");
    const words = failure ? `This page is out of date: ${failure}` : "";
    if (element.textContent !== words) element.textContent = words;
    element.hidden = !failure;
    this.view.classList.toggle("stale", failure != null);
  }

  swap(markup) {
    const fresh = h("template");
    fresh.innerHTML = markup;
    const focused = document.activeElement;
    for (const part of this.view.querySelectorAll("[data-part]")) {
      const name = part.dataset.part;
      const next = fresh.content.querySelector(`[data-part="${name}"]`);
      // Someone may be about to copy a command.
      const isMarked = !getSelection().isCollapsed && getSelection().containsNode(part, true);
      const isUpdate = document.body.dataset.shown === location.search;
      if ((isMarked && isUpdate) || this.received.get(name) === next.innerHTML) continue;
      this.received.set(name, next.innerHTML);
      part.replaceChildren(...next.childNodes);
    }
    for (const trouble of this.view.querySelectorAll("details.trouble")) {
      trouble.open = this.unfolded.get(trouble.dataset.trouble) ?? trouble.open;
    }
    if (!focused.isConnected) {
      const same = this.view.querySelector(`[data-key="${focused.dataset.key}"]`);
      (same ?? this.timeline.plot).focus({ preventScroll: true });
    }
    this.timeline.update();
  }

  showState() {
    this.timeline.selection = this.selection();
    this.timeline.draw();
    const last = this.field("last") ?? (this.isLive ? 300 : null);
    for (const button of document.querySelectorAll("[data-last]")) {
      const isChosen = Number(button.dataset.last) === last && !this.field("until");
      button.setAttribute("aria-pressed", String(isChosen));
    }
    const isStale = this.view.classList.contains("stale");
    const live = this.follows() ? "live" : "paused";
    const state = document.getElementById("state");
    state.textContent = isStale ? "out of date" : this.isLive ? live : "saved";
    state.className = this.follows() && !isStale ? "badge good" : "badge";
    const pause = document.getElementById("pause");
    if (pause) pause.textContent = this.follows() ? "Pause" : "Go live";
    const headline = this.view.querySelector(".headline")?.textContent;
    document.title = headline && !isStale ? `${headline} · Laconic` : "Laconic";
  }
}

for (const view of document.querySelectorAll(".view")) {
  const { mode } = document.body.dataset;
  if (mode === "report") {
    new Timeline(view, null);
    for (const trouble of view.querySelectorAll("details")) trouble.open = true;
  } else {
    new Console(view, mode === "live");
  }
}
