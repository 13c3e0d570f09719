// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// One server in detail, from /ui/data. state.go describes the response.
"use strict";

(() => {
  const unknown = "–";
  const logStates = {
    "protected": ["ok", "the log writes to its data disk"], "disabled": ["ok", "failover is disabled"],
    "failed over": ["warn", "failed over: the log writes to its side disk"],
    "not armed": ["warn", "no side disk is armed: writes stall if the data disk hangs"],
    "side unhealthy": ["warn", "the side disk is unhealthy: writes stall if the data disk hangs"],
    "disk hangs": ["bad", "the data disk hangs and blocks the log"], "disk fails": ["bad", "the data disk is failing"],
  };
  const partitionTones = { "serving": "ok", "joining": "warn", "no leader": "bad", "failed": "bad" };

  const unique = (all) => [...new Set(all)];
  const join = (separator, ...parts) => parts.filter(Boolean).join(separator);
  const nanoseconds = (ns) => duration(ns / 1e9);
  const failedOver = (store) => store.failover.active === "secondary";
  const configured = (n) => n.stores.some((s) => s.failover.mode !== "disabled");

  // ---- the figures at the top ----

  function leaderTile(n) {
    if (n.partitions.length === 0) return tile("Leader", unknown, "no partitions");
    const names = unique(n.partitions.map((p) => p.leader || "none")).join(", "), missing = n.partitions.some((p) => !p.leader);
    const terms = unique(n.partitions.filter((p) => p.leader).map((p) => `term ${p.term}`));
    return tile("Leader", names, join("; ", join(", ", names === n.name && "this node", ...terms), missing && "writes wait"), missing ? "bad" : "");
  }

  function diskTile(n) {
    const label = "Logs write to", total = n.stores.length, over = n.stores.filter(failedOver).length;
    if (total === 0) return tile(label, unknown, "no stores");
    if (over > 0) return tile(label, "side disk", total === 1 ? "failed over" : `${over} of ${total} stores failed over`, "warn");
    if (n.stores.some((s) => s.fails_over)) return tile(label, "data disk", "a side disk is armed");
    return configured(n) ? tile(label, "data disk", "no side disk is armed", "warn") : tile(label, "data disk", "failover is off");
  }

  function switchTile(n) {
    if (!n.stores.some((s) => s.fails_over)) return tile("Switches", unknown, "failover is off");
    const last = n.stores.flatMap((s) => s.failover.last_switch?.at ?? []).sort((a, b) => new Date(b) - new Date(a))[0];
    return tile("Switches", count(n.stores.reduce((sum, s) => sum + s.failover.switch_count, 0)), last ? ["last one ", ago(last, n.at)] : "since the start");
  }

  function backupTile({ backup: b, at }) {
    const value = b.last ? ago(b.last.at, at) : "none";
    if (b.error) return tile("Last backup", value, "the last attempt on this node failed", "warn");
    if (b.running_since) return tile("Last backup", value, "a backup is in progress");
    if (b.last) return tile("Last backup", value, `${bytes(b.last.size_bytes)}, ${count(b.count)} kept`);
    return tile("Last backup", value, b.next_at ? "the destination is empty" : "the destination has not responded yet");
  }

  function tiles(n, latest) {
    const [applied, writes, p99] = latest.map((v) => (v === null ? unknown : figure(v)));
    const unit = (text) => h("span", { class: "unit" }, text);
    return h("dl", { class: "tiles" }, leaderTile(n), diskTile(n), tile("Writes", [applied, unit("/s")], `${writes}/s through this node`),
      tile("Write p99", [p99, unit("ms")], "through this node"), switchTile(n), n.backup && backupTile(n));
  }

  // ---- charts ----

  function chartSpecs(n) {
    const line = (key, label, color) => ({ key, label, color });
    const perStore = (id, title, metric, unit, help) => ({
      id, title, unit, help, steps: unit === "count", caption: h("code", null, "storage.wal.failover." + metric),
      empty: configured(n) ? "no data: no side disk was armed" : "no data: failover is disabled",
      lines: n.stores.map((s, i) => line(id + i, s.partitions?.[0]?.name ?? `store ${i + 1}`, (i % 6) + 1)),
    });
    return [{
      id: "throughput", title: "Throughput", unit: "/s", caption: h("span", null, "writes per second"), empty: "no data yet",
      help: "Writes per second: all that this node applied, and those of its own clients.",
      lines: [line("applied", "cluster", 1), line("writes", "through this node", 2)],
    }, {
      id: "latency", title: "Write latency", unit: "ms", log: true, caption: h("span", null, "through this node, from request to response"),
      empty: "no data: no writes through this node", help: "Response time of this node's own clients. The axis is logarithmic.",
      lines: [line("max", "max", 3), line("p99", "p99", 2), line("p50", "p50", 1)],
    },
    perStore("secondary", "Time on the side disk", "secondary.duration", "s", "Time in which the log wrote to a side disk. It rises only while a data disk is slow or hangs."),
    perStore("primary", "Time on the data disk", "primary.duration", "s", "Time in which the log wrote to its data disk. It is constant while the log is failed over."),
    perStore("switches", "Switches", "switch.count", "count", "How many times a log was failed over since the engine started.")];
  }

  // ---- stores ----

  const fact = (name, value, detail, tone = "") => h("div", { class: detail ? "wide" : null }, h("dt", null, name), h("dd", { class: tone }, value, note(detail)));

  function dataDisk(s) {
    const f = s.failover;
    const detail = join("; ", f.primary_error, failedOver(s) && f.pending > 0 && `${plural(f.pending, "operation")} (${bytes(f.pending_bytes)}) behind the log`);
    if (f.primary_error) return fact("Data disk", "failed", detail, "bad");
    if (s.hung) return fact("Data disk", "unresponsive for " + duration(Math.floor(f.hung_ns / 1e9)), detail, "warn");
    return failedOver(s) ? fact("Data disk", "responding, being monitored", detail, "warn") : fact("Data disk", "responding", detail);
  }

  function verification({ verification: v, corrupt }, now) {
    if (!v) return fact("Verification", "off");
    const r = v.last_report;
    const detail = r && join(": ", corrupt && r.result,
      `entries ${count(r.range_start)} to ${count(r.range_end)} in ${nanoseconds(r.elapsed_ns)}; ${plural(v.ranges_verified, "range")} since the start`, r.error);
    return corrupt ? fact("Verification", "the log is corrupt", detail, "bad") : fact("Verification", r ? [r.result, ", ", ago(r.at, now)] : "no report yet", detail);
  }

  function facts(s, now) {
    const f = s.failover, converted = s.configured_backend === s.effective_backend;
    return h("dl", { class: "facts" },
      fact("Failover", f.mode),
      (s.fails_over || f.hung_ns > 0 || f.primary_error) ? dataDisk(s) : null, // otherwise the disk is not monitored
      s.fails_over && [
        fact("Switches", count(f.switch_count)),
        fact("Last switch", f.last_switch ? ago(f.last_switch.at, now) : "never", f.last_switch?.reason),
        fact("On the side disk", nanoseconds(f.secondary_duration_ns), null, failedOver(s) ? "warn" : ""),
        fact("On the data disk", nanoseconds(f.primary_duration_ns)),
        fact("Hedged writes", count(f.hedge_count)),
        f.replayed > 0 && fact("Replayed at startup", plural(f.replayed, "operation")),
      ],
      converted ? fact("Log backend", s.effective_backend) : fact("Log backend", s.effective_backend, `${s.configured_backend} is configured; the existing log is not converted`, "warn"),
      fact("Partition", (s.partitions ?? []).map((p) => p.name).join(", ") || unknown),
      verification(s, now),
      s.attrs?.length > 0 && fact("Attributes", s.attrs.join(", ")));
  }

  function sides({ sides: all, mode }) {
    if (!all?.length) return h("p", { class: "hint" }, mode === "disabled" ? "Failover is disabled: this log has no side disk." : "This log has no side disk.");
    return table({
      "Side disk": (d) => mono(d.path),
      Device: (d) => d.device || unknown,
      Health: (d) => {
        if (d.healthy) return [d.late ? dot("warn", "slow") : dot("ok", "healthy"), note(d.error)];
        // A side disk that is not armed is not probed.
        return [d.armed || d.error ? dot("bad", "unhealthy") : dot("", "not checked"), note(d.error)];
      },
      State: (d) => (d.armed ? dot("ok", "armed") : dot("warn", "not armed")),
      Journal: (d) => {
        const text = d.budget_bytes > 0 ? `${bytes(d.journal_bytes)} of ${bytes(d.budget_bytes)}` : unknown;
        return d.alarm ? dot("bad", text) : text;
      },
      Free: (d) => (d.free_bytes > 0 ? bytes(d.free_bytes) : unknown),
    }, all);
  }

  function store(s, now) {
    const [tone, text] = logStates[s.log_state] ?? ["", s.log_state];
    const device = s.device && join(" ", s.device, s.maj_min && `(${s.maj_min})`), known = s.size_bytes > 0;
    return h("article", { class: "card store " + tone },
      h("header", null,
        h("div", null, h("h3", null, s.path), h("p", { class: "device" }, join(" · ", device, known ? `${bytes(s.free_bytes)} free of ${bytes(s.size_bytes)}` : unknown)),
          known && h("meter", { class: "used", "aria-label": "used", min: 0, max: 100, low: 80, high: 90, optimum: 0, value: Math.round(100 * (1 - s.free_bytes / s.size_bytes)) })),
        h("div", { class: "active" }, h("span", { class: "badge " + tone }, h("span", { class: "unseen" }, "active disk: "), failedOver(s) ? "side disk" : "data disk"),
          h("p", null, s.log_state === "not armed" && s.why ? "failover is unavailable: " + s.why : text))),
      facts(s, now), sides(s.failover));
  }

  // ---- nodes and partitions ----

  // Heartbeats are at most a second apart, so shorter times are noise.
  const contact = (ms) => (ms < 1500 ? "now" : duration(Math.floor(ms / 1000)) + " ago");
  const leaderContact = (p) => (p.last_contact_ms < 0 ? "never" : p.state === "Leader" ? "this node" : contact(p.last_contact_ms));

  function serverContact(n, p, server) {
    if (server.Node === n.name) return "this node";
    if (server.Node === p.leader) return leaderContact(p);
    return server.Contact ? contact(new Date(n.at) - new Date(server.Contact)) : unknown;
  }

  // lag describes how many log entries a server lacks. The leader knows this for every server, a follower only for itself.
  function lag(n, p, server) {
    const self = server.Node === n.name, leads = p.leader === n.name;
    if (!p.leader || !(self || (leads && server.LastIndex > 0))) return unknown;
    const entries = leads ? p.last_index - server.LastIndex : p.commit_index - p.last_index;
    return entries <= 0 ? "caught up" : entries === 1 ? "1 entry behind" : `${count(entries)} entries behind`;
  }

  function nodes(n) {
    // A row is a server in all of its partitions. It is identified by name, because its ID may differ between them.
    const rows = [...Map.groupBy(n.partitions.flatMap((p) => p.servers.map((server) => ({ p, server }))), ({ server }) => server.Node).values()];
    const sameOrEach = (describe) => (row) => {
      const texts = row.map(({ p, server }) => describe(n, p, server));
      return unique(texts).length === 1 ? texts[0] : texts.map((text, i) => `${row[i].p.name}: ${text}`).join(", ");
    };
    return table({
      Node: ([{ server: { Node: node } }]) => (node === n.name ? [node, " ", tags(["this node"])] : link(node, "node", { node })),
      "Server address": ([{ server }]) => address(server.Address),
      Vote: (row) => (row.some(({ server }) => server.Voter) ? "voter" : "non-voter"),
      "Leader of": (row) => row.filter(({ p, server }) => p.leader === server.Node).map(({ p }) => p.name).join(", ") || unknown,
      Log: sameOrEach(lag),
      "Last contact": sameOrEach(serverContact),
    }, rows, "This node has no raft configuration yet.");
  }

  const partitions = (n) => table({
    Partition: (p) => [p.name, note(mono(p.store))],
    State: (p) => [dot(partitionTones[p.verdict], p.state), note(p.why)],
    Leader: (p) => p.leader || (p.verdict === "no leader" ? "none" : unknown),
    "Last contact": leaderContact,
    Term: (p) => count(p.term),
    Log: (p) => count(p.last_index),
    Committed: (p) => count(p.commit_index),
    Applied: (p) => count(p.applied_index),
    Keys: (p) => count(Math.max(p.keys, 0)),
  }, n.partitions, "This node has no partitions.");

  views.node = ({ node }) => {
    const head = h("header", { class: "title" }), verdict = h("p", { class: "verdict", role: "status" }, loading("Contacting the server…"));
    const glance = h("div"), shaded = h("p", { class: "hint" }), details = h("div"), charts = new Charts(() => update(view));
    let boot = null; // identifies the process whose samples the charts have
    let request = 0; // the number of the newest request; responses to older ones are dropped
    const view = {
      section: "overview", title: node ?? "Server", every: 1000,
      element: h("div", { class: "node" }, head, verdict, glance, h("section", { id: "metrics" }, charts.element, shaded), details),
      leave() {
        request++;
        charts.close();
      },
      async refresh() {
        const mine = ++request;
        const { value: data } = await read("/ui/data", { ...charts.query(), node }, { timeout: 3000 });
        if (mine !== request) return;
        const n = data.node;
        node = n.name; // a load balancer may send the next request to another server
        const servers = n.partitions[0]?.servers ?? [];
        lastStatus ??= { observer: n.name, servers: servers.map((s) => ({ name: s.Node, address: s.Address })) };
        const restarted = data.boot !== (boot ?? data.boot);
        boot = data.boot;
        if (restarted) charts.reset(); // the next request fetches the new history from its start
        else charts.show(data, chartSpecs(n));
        Object.assign(view, { title: `${n.cluster} / ${n.name}: ${n.verdict.word}`, tone: n.verdict.tone });
        patch(head, h("div", null, h("h1", null, link(n.cluster, ""), " / ", n.name), note([`Holdfast ${n.version}, started `, ago(n.started_at, n.at)])),
          h("span", { class: "badge " + n.verdict.tone }, n.verdict.word));
        patch(verdict, n.verdict.sentence);
        patch(glance, tiles(n, data.latest));
        patch(shaded, configured(n) && [h("span", { class: "swatch shade" }), "Shaded: a log was on its side disk."]);
        patch(details,
          section("Stores", n.stores.length > 0 ? n.stores.map((s) => store(s, n.at)) : h("p", { class: "card empty" }, "This node has no stores.")),
          section("Nodes", nodes(n), h("p", { class: "hint" }, `As seen by node ${n.name}. Only the leader knows the lag of other servers.`)),
          section("Partitions", partitions(n)));
      },
    };
    return view;
  };
})();
