"use strict";
// The lab's wording: servers by number, times in milliseconds, and the glossary.

time = (us) => `${number(us / 1000, Math.abs(us) < 1e6 ? 3 : 0)}\u00a0ms`;
moment = (us, digits = 3) => `${number(us / 1000, digits - 3)}\u00a0ms`;
replica = (rank) => `server ${rank}`;

const part = (id) => document.getElementById(id);
const capital = (text) => text.charAt(0).toUpperCase() + text.slice(1);
const button = (label, onclick) => h("button", { type: "button", onclick }, label);

/** Leaves an unchanged text alone, so that screen readers do not repeat it. */
function setText(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

const GLOSSARY = {
  batch: "Several entries in one message.",
  candidate: "A server that asks the others to elect it.",
  chain: "Followers that pass an entry on. The last one replies for all.",
  client: "A program that reads and writes the data.",
  cluster: "All servers together.",
  committed: "Safely stored on a majority, so that no later leader can undo it.",
  entry: "One numbered change in a log.",
  follower: "A server that copies the leader's log.",
  heartbeat: "A message that tells a follower that the leader is alive.",
  leader: "The elected server that puts all writes in order.",
  lease: "A time in which the leader can answer reads without asking its followers.",
  linger: "How long the leader waits for more writes before it sends a batch.",
  log: "A server's numbered list of changes.",
  majority: "More than half of all servers.",
  promise: "A time in which a follower will not vote.",
  quorum: "Another word for majority.",
  replica: "A server that keeps a copy of the data.",
  term: "A number that rises with each election.",
};
const MARKED = new RegExp(`(\\*[^*]+\\*|\\b(?:${Object.keys(GLOSSARY).join("|")})s?\\b)`, "i");

/** A text as nodes. Stars mark a definition, and words of the glossary get a tooltip. */
function explained(text) {
  return text.split(MARKED).map((piece, index) => {
    if (index % 2 === 0) return piece;
    if (piece.startsWith("*")) return h("dfn", {}, piece.slice(1, -1));
    const meaning = GLOSSARY[piece.toLowerCase().replace(/s$/, "")];
    return h("span", { class: "word", "data-tip": meaning }, piece);
  });
}

/** Rewords a report's events in place, and notes which servers a partition has cut off. */
function rewordEvents({ events, run }) {
  const verbs = {
    leader: "becomes the leader",
    stepped_down: "steps down",
    killed: "crashes",
    ended: "exits",
    began: "restarts",
  };
  for (const event of events) {
    if (event.kind === "partitioned") {
      const majority = (event.text.match(/\b[0-9A-F]{4}\b/g) ?? []).map((id) => parseInt(id, 16));
      event.side = [...Array(run.replicas).keys()].filter((rank) => !majority.includes(rank));
      event.text = `the network cuts off ${event.side.map(replica).join(", ")}`;
    } else if (verbs[event.kind] && run.engine !== "imported") {
      event.text = `${replica(event.member)} ${verbs[event.kind]}`;
    }
  }
}

part("glossary").lastChild.append(
  ...Object.entries(GLOSSARY).map(([word, meaning]) =>
    h("li", {}, h("dfn", {}, word), `: ${meaning}`),
  ),
);
