// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// The values that the user has typed and not saved.
"use strict";

// A draft is {key, partition, text, base}, where base is the version that the user started from. Drafts outlive views and
// logins. They may be secrets, so they stay in memory: a browser writes even sessionStorage to its disk.
const drafts = {
  all: new Map(),
  id: ({ key, partition }) => JSON.stringify([key, partition ?? "default"]),
  of(place) { return this.all.get(this.id(place)); },
  keep({ key, partition }, text, base) { this.all.set(this.id({ key, partition }), { key, partition, text, base }); },
  discard(place) { this.all.delete(this.id(place)); },
  // besides returns the drafts of all other keys. place may be undefined.
  besides(place) { return [...this.all.values()].filter((draft) => !place || draft !== this.of(place)); },
};

// The browser asks before a reload or the end of the tab loses them.
addEventListener("beforeunload", (event) => {
  if (drafts.all.size > 0) event.preventDefault();
});
