"use strict";
// The settings: seven that are always visible, and the rest under "All settings".

/** The two settings whose trade-off the frontier shows, with their labels and their help. */
const TRADED = {
  heartbeat_interval_us: {
    label: "heartbeat, ms",
    about: "An idle leader sends a *heartbeat* this often. With fewer, a crash is noticed later.",
  },
  linger_us: {
    label: "batch wait, ms",
    about: "The leader waits this long for more writes, to send them as one *batch*.",
  },
};
const VISIBLE = [
  ...Object.keys(TRADED),
  "replicas",
  "requests",
  "drops",
  "network.one_way_ms",
  "profile",
];

const valueAt = (object, path) => path.split(".").reduce((value, key) => value?.[key], object);

/** A value from the URL: JSON if it is valid, otherwise text. */
function parsed(text) {
  try {
    return JSON.parse(text);
  } catch {
    return text;
  }
}

/** Builds the settings. Returns a function that displays those of a picture. */
function settings() {
  // In a lesson, the lesson's own settings are the defaults.
  const usual = (key) => linkOf(lessonOf(spot.lesson)).get(key);
  const ofRun = [
    {
      name: "profile",
      label: "profile",
      about:
        "A *profile* chooses how the servers behave: “textbook” is Raft as first published, and “course” is our default.",
      choices: catalogue.profiles.map((each) => each.name),
      read: () => link.get("profile") ?? "course",
      turned: (name) =>
        turn(
          {
            ...without("set."),
            ...without("then."),
            from: null,
            profile: name ?? usual("profile"),
          },
          true,
        ),
    },
    {
      name: "scenario",
      label: "scenario",
      about: "A *scenario* is a ready-made set of requests and faults.",
      choices: catalogue.scenarios,
      read: () => link.get("scenario") ?? "simple-2",
      turned(name) {
        const kept = [...link].filter(([key]) => /^(seed|precise|profile|set\..*)$/.test(key));
        go([["scenario", name ?? usual("scenario") ?? "simple-2"], ...kept]);
      },
    },
    {
      name: "seed",
      label: "seed",
      about: "The *seed* fixes all random choices, so the same seed repeats the run.",
      limits: [0, 1000],
      read: (picture) => picture.report.run.seed,
    },
    ...catalogue.keys.map((key) => ({
      ...key,
      read: (picture) => valueAt(picture.scenario, key.name),
    })),
    {
      name: "precise",
      label: "exact times",
      about: "Requests and faults happen on time, not rounded to 100 ms.",
      read: () => link.get("precise") === "true",
    },
  ];
  const ofServers = catalogue.settings.map((setting) => {
    const isNumber = typeof catalogue.profiles[0].settings[setting.name] === "number";
    const later = `then.${setting.name}`;
    return {
      ...setting,
      label: words(setting.name.replace(/_us$/, ", ms")),
      about: `${capital(setting.meaning)}.`,
      scale: setting.name.endsWith("_us") ? 0.001 : 1,
      limits: setting.limits ?? (isNumber ? [0, 1_000_000] : null),
      key: () => settingKey(setting.name),
      read: (picture) => (link.has(later) ? parsed(link.get(later)) : picture.settings[setting.name]),
      ...TRADED[setting.name],
    };
  });
  const dials = new Map(
    [...ofRun, ...ofServers].map((setting) => {
      const { name, read, key = () => name } = setting;
      const turned = (value) => turn({ [key()]: value ?? usual(key()) });
      return [name, { read, key, ...dial({ turned, ...setting }) }];
    }),
  );
  const rows = (group) =>
    group.filter(({ name }) => !VISIBLE.includes(name)).map(({ name }) => dials.get(name).row);
  const aboutProfile = h("p", { class: "quiet" });
  part("bench").append(
    h("h2", {}, "Settings"),
    ...VISIBLE.map((name) => dials.get(name).row),
    h(
      "details",
      {},
      h("summary", {}, "All settings"),
      h("h3", {}, "The run"),
      rows(ofRun),
      h("h3", {}, "The servers"),
      aboutProfile,
      rows(ofServers),
    ),
  );
  return (picture) => {
    for (const { show, read, key } of dials.values())
      show(read(picture), link.get(key()) !== usual(key()));
    // Only the servers' settings can change in the middle of a run.
    for (const { name } of ofRun) dials.get(name).row.inert = link.has("from");
    const profile = catalogue.profiles.find(({ name }) => name === dials.get("profile").read());
    setText(aboutProfile, profile?.about.split("\n\n")[0] ?? "");
  };
}
