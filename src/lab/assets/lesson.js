"use strict";
// Plays a lesson step by step.

/** A step lasts this long, plus the time to read its caption at about 160 words a minute. */
const [LOOKING_MS, LETTER_MS] = [1500, 70];
/** A step moves for this share of its time, and then rests. */
const MOVING_SHARE = 0.5;

/** A link to another URL of the lab. */
function anchor(text, href, more) {
  const onclick = (event) => {
    if (event.ctrlKey || event.metaKey || event.shiftKey) return;
    event.preventDefault();
    visit(href);
    part("contents").open = false;
    part("play").focus();
  };
  return h("a", { href, onclick, ...more }, text);
}

const guide = (() => {
  let [lesson, step] = [null, 0];
  const isLast = () => step === lesson.steps.length - 1;
  const following = () => catalogue.lessons[catalogue.lessons.indexOf(lesson) + 1];

  function span() {
    const { from_ms, to_ms, look, request_ms } = lesson.steps[step];
    const { requests, trail } = watch.run();
    const only =
      request_ms == null
        ? undefined
        : trail(countUntil(requests, Math.round(request_ms * 1000)) - 1).only;
    return { from: Math.round(from_ms * 1000), to: Math.round(to_ms * 1000), look, only };
  }

  /** Shows a step at a moment, which is moved into the step if it is outside. */
  function enter(wanted, at) {
    step = Math.min(lesson.steps.length - 1, Math.max(0, wanted));
    const { from, to, look, only } = span();
    watch.stop();
    diagrams.frame(from, to);
    watch.focus(Math.min(to, Math.max(from, at)), { from, look, only });
    details.clear();
    [...part("captions").children].forEach((caption, index) => {
      caption.classList.toggle("later", index > step);
      caption.ariaCurrent = index === step ? "step" : null;
    });
    setText(part("progress"), `Step ${step + 1} of ${lesson.steps.length}`);
    part("onward").classList.toggle("later", !isLast());
    remember({ step: step + 1, at: null, view: null });
    revealRing();
  }

  /** Brings the ring that the caption describes onto a phone's screen, below the caption. */
  function revealRing() {
    const caption = lesson.steps[step].caption.toLowerCase();
    const isNamed = (side) => caption.includes(side.toLowerCase());
    const [first, second] = (lesson.sides ?? []).map(isNamed);
    const rings = [...part("rings").children];
    const described = first && !second ? rings[0] : rings.at(-1);
    rings.forEach((ring) => ring.classList.toggle("other", ring !== described));
    const top = part("story").getBoundingClientRect().top;
    const hidden = described.getBoundingClientRect().bottom - innerHeight;
    // A reader who has scrolled past the caption stays there.
    if (top > 0 && hidden > 0 && matchMedia("(max-width: 700px)").matches)
      scrollBy(0, Math.min(top, Math.ceil(hidden)));
  }

  function animate(goesOn) {
    const stepMs = LOOKING_MS + LETTER_MS * lesson.steps[step].caption.length;
    const playMs = MOVING_SHARE * stepMs;
    if (!goesOn || isLast()) return watch.animate({ ...span(), playMs, done: watch.stop });
    const done = () => {
      enter(step + 1, 0);
      animate(true);
    };
    watch.animate({ ...span(), playMs, restMs: stepMs - playMs, done });
  }

  function introduceFreePlay() {
    const left = lessonOf(spot.lesson);
    setText(part("title"), catalogue.kept ? "A saved run" : "Your own run");
    let intro = ["Play the run, or step from message to message."];
    if (left)
      intro = [
        "You changed the run, so the captions no longer apply. ",
        anchor("Back to the lesson", `?lesson=${left.id}`),
      ];
    else if (spot.lesson != null)
      intro = [`There is no lesson “${spot.lesson}”. `, anchor("Open the first one", "?")];
    part("intro").replaceChildren(...intro);
  }

  // The viewer went to a moment that no caption describes.
  addEventListener("moved", () => {
    for (const caption of part("captions").children) {
      caption.ariaCurrent = null;
      caption.classList.remove("later");
    }
    part("onward").classList.remove("later");
    setText(part("progress"), "");
    remember({ step: null });
  });
  part("contents").lastChild.append(
    ...catalogue.lessons.map(({ id, title }, index) =>
      anchor(`${index + 1}. ${title}`, `?lesson=${id}`),
    ),
    anchor("Your own run", "?scenario=simple-2"),
  );
  addEventListener("click", ({ target }) => {
    if (!part("contents").contains(target)) part("contents").open = false;
  });

  return {
    enter,
    isOn: () => lesson != null,
    /** Shows the texts of a lesson, or those of free play for null. */
    show(wanted) {
      lesson = wanted;
      document.body.classList.toggle("in-lesson", lesson != null);
      part("captions").replaceChildren(
        ...(lesson?.steps ?? []).map(({ caption }) => h("li", {}, explained(caption))),
      );
      if (!lesson) return introduceFreePlay();
      const position = `Lesson ${catalogue.lessons.indexOf(lesson) + 1} of ${catalogue.lessons.length}`;
      part("title").replaceChildren(lesson.title, " ", h("span", { class: "quiet" }, position));
      part("intro").replaceChildren(...explained(lesson.intro));
      const next = following();
      part("onward").replaceChildren(
        next
          ? anchor(`Next lesson: ${next.title}`, `?lesson=${next.id}`, { class: "primary" })
          : "",
        anchor("Explore this run", `?${linkOf(lesson)}&at=${lesson.steps.at(-1).to_ms}`),
      );
    },
    play() {
      if (spot.step == null) enter(step, 0);
      else if (watch.moment() < span().to) enter(step, watch.moment());
      else enter(isLast() ? 0 : step + 1, 0);
      animate(true);
    },
    step(direction) {
      if (direction < 0) return enter(step - 1, Infinity);
      if (isLast()) return following() && visit(`?lesson=${following().id}`);
      enter(step + 1, 0);
      animate(false);
    },
  };
})();
