// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Who uses each server, from /v1/operator/usage/servers.
"use strict";

(() => {
  const activity = { Requests: (u) => count(u.requests), Watches: (u) => count(u.watches), Refusals: (u) => (u.refusals > 0 ? dot("warn", count(u.refusals)) : "0") };
  const share = (format, used, limit) => (limit > 0 ? `${format(used)} of ${format(limit)}` : format(used));

  // Each token is followed by its heaviest hosts.
  const clients = (u) => u.clients.flatMap((c) => [c, ...(u.hosts ?? [])
    .filter((host) => c.kind === "token" && host.accessor === c.name)
    .map((host) => ({ ...host, name: `at ${host.address || "local"}${host.via ? ` via ${host.via}` : ""}`, kind: "host of the token above" }))]);

  function server(u) {
    if (u.error) return section(`Server ${u.node}`, h("p", { class: "card empty" }, `Its usage is unknown: ${u.error}`));
    const prefixes = u.other_prefixes ? [...u.prefixes, { ...u.other_prefixes, other: true }] : u.prefixes;
    return section(`Server ${u.node}`,
      h("p", { class: "hint" }, `Clients hold ${share(bytes, u.memory.used, u.memory.limit)} of memory, and ${share(count, u.descriptors.used, u.descriptors.limit)} file descriptors.`),
      table({ Client: (c) => [address(c.name), note(c.kind)], Memory: (c) => bytes(c.memory_bytes), Descriptors: (c) => count(c.descriptors), ...activity }, clients(u), "No clients."),
      h("p", { class: "hint" }, "Key prefixes. The data is the same on all servers."),
      table({
        Prefix: (p) => (p.other ? "(others)" : p.prefix ? link(p.prefix, "keys", { prefix: p.prefix }) : "(no prefix)"),
        Data: (p) => (p.prefix || p.data_bytes ? share(bytes, p.data_bytes, p.quota_bytes) : "–"), ...activity,
      }, prefixes, "No keys."));
  }

  views.usage = () => {
    const servers = h("div");
    return {
      section: "usage", title: "Usage", every: 3000,
      element: h("div", null, h("h1", null, "Usage"),
        h("p", { class: "hint" }, "The heaviest clients and key prefixes of each server. A token is shown by its accessor ID, followed by the hosts that use it most."), servers),
      async refresh() { patch(servers, (await read("/v1/operator/usage/servers")).value.map(server)); },
    };
  };
})();
