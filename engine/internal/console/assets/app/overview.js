// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// The first page: the health of the cluster, from /_status/cluster.
"use strict";

(() => {
  const statusTones = { healthy: "ok", degraded: "warn", unavailable: "bad", not_observed: "bad" };
  const severityTones = { critical: "bad", warning: "warn", notice: "" };
  const failoverStates = {
    "protected": ["ok", "ready"], "disabled": ["", "disabled"], "failed over": ["warn", "on the side disk"], "not armed": ["warn", "unavailable"],
    "side unhealthy": ["warn", "side disk unhealthy"], "disk hangs": ["bad", "data disk hangs"], "disk fails": ["bad", "data disk failing"],
  };
  const memberStates = { 1: ["ok", "alive"], 2: ["warn", "leaving"], 3: ["", "left"], 4: ["bad", "failed"] };

  function tiles(c) {
    const has = (kind) => c.health.findings.some((f) => f.kind === kind);
    const leaders = Object.values(c.leaders), voters = c.servers.filter((s) => s.voter);
    const share = (d) => d.bytes / (d.quota_bytes || Infinity);
    const data = c.servers.map((s) => s.data).filter(Boolean).sort((a, b) => share(b) - share(a))[0];
    const tolerance = c.health.failure_tolerance, b = c.backup;
    return h("dl", { class: "tiles" },
      tile("Failure tolerance", count(tolerance), `${voters.filter((s) => !s.error).length} of ${plural(voters.length, "voter")} responding`, tolerance > 0 ? "" : "warn"),
      tile("Leader", [...new Set(leaders.map((name) => name || "none"))].join(", ") || "none", plural(leaders.length, "partition"), leaders.includes("") ? "bad" : ""),
      tile("Data", data ? bytes(data.bytes) : "unknown", data?.quota_bytes ? `${Math.round(100 * share(data))} % of the ${bytes(data.quota_bytes)} quota` : data && "no quota", has("data_quota") ? "warn" : ""),
      tile("Last backup", b?.last ? ago(b.last.at, c.at) : "none", b ? `every ${b.interval}, ${count(b.count)} kept` : "no schedule", has("backup") ? "warn" : ""));
  }

  const finding = (f) => h("li", { class: "card finding " + severityTones[f.severity] },
    h("p", null, dot(severityTones[f.severity], capitalize(f.severity)), " ", h("b", null, capitalize(f.summary))),
    note(f.detail), h("p", null, f.remedy));

  function servers(c) {
    const lines = (s, render) => s.disks.length > 0 ? s.disks.map((d) => h("div", null, render(d))) : "–";
    return table({
      Server: (s) => [s.error ? s.name : link(s.name, "node", { node: s.name }), note(address(s.address))],
      Status: (s) => dot(s.verdict.tone, s.verdict.word),
      Role: (s) => !s.error && Object.values(c.leaders).includes(s.name) ? "leader" : s.voter ? "voter" : "non-voter",
      Version: (s) => s.error ? "–" : [s.version, h("span", { class: "note" }, "started ", ago(s.started_at, c.at))],
      "Data disks": (s) => lines(s, (d) => h("span", { title: d.path }, d.size_bytes ? `${bytes(d.free_bytes)} free of ${bytes(d.size_bytes)}` : d.path)),
      Failover: (s) => lines(s, (d) => dot(...(failoverStates[d.failover] ?? ["", d.failover]))),
    }, c.servers, "No servers.");
  }

  views[""] = () => {
    const head = h("header", { class: "title" }), verdict = h("p", { class: "verdict", role: "status" }, loading("Contacting the servers…")), glance = h("div"), problems = h("ul", { class: "findings" });
    const serverTable = h("div"), history = h("div"), source = h("p", { class: "hint" });
    const clients = new List("client node", {
      Node: (m) => [nodeLink(m.Name), note(address(m.Addr))], Status: (m) => dot(...(memberStates[m.Status] ?? ["", "unknown"])), Version: (m) => (m.Tags.build ?? "").replace(/.*:holdfast-/, ""),
    }, (m) => m.Name + " " + m.Addr);
    const view = {
      section: "overview", title: "Overview", every: 1000,
      element: h("div", null, head, verdict, glance, problems, section("Servers", serverTable, source),
        section("Recent elections and stalls", history), section("Client nodes", clients.element)),
      async refresh() {
        read("/v1/agent/members").then( // separately: the health must show even if the token cannot be checked
          ({ value, filtered }) => clients.show(value.filter((m) => m.Tags?.role === "node"), filtered),
          (error) => patch(clients.status, explain(error)));
        const c = await readCluster();
        const tone = statusTones[c.health.status], word = c.health.status.replace("_", " ");
        Object.assign(view, { title: `${c.name}: ${word}`, tone });
        patch(head, h("h1", null, c.name), h("span", { class: "badge " + tone }, word));
        patch(verdict, c.summary);
        patch(glance, tiles(c));
        patch(problems, (c.problems ?? []).map(finding));
        patch(serverTable, servers(c));
        patch(source, `As seen from server ${c.observer}.`);
        patch(history, table({ Time: (i) => ago(i.at, c.at), Event: (i) => capitalize(i.kind), Detail: (i) => `Node ${i.node} ${i.detail}.` },
          c.history, "None."));
      },
    };
    return view;
  };
})();
