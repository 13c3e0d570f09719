// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// The nodes of the catalog, and one node or instance in detail. node.js shows the stores of a server instead.
"use strict";

(() => {
  const stale = { stale: "" };

  views.nodes = ({ find }) => {
    const list = new List("node", {
      Node: (n) => nodeLink(n.Node), Address: (n) => address(n.Address),
      Health: (n) => [n.status === "passing" ? dot("ok", "passing") : statusCounts(n), note(n.hidesChecks && "Hidden checks do not count.")],
      Meta: (n) => pairs(n.Meta).map(note),
    }, (n) => [n.Node, n.Address, n.status].join(" "), { metadata: (n) => pairs(n.Meta), find });
    return {
      section: "nodes", title: "Nodes", every: 10000, element: h("div", null, h("h1", null, "Nodes"), list.element),
      async refresh() { // the passing checks of a large cluster are too many to load
        const all = await Promise.all(["catalog/nodes", "health/state/critical", "health/state/warning"].map((path) => read("/v1/" + path, stale)));
        const [nodes, critical, warning] = all.map((result) => result.value);
        const hidesChecks = all.slice(1).some((result) => result.filtered);
        const failing = Map.groupBy([...critical, ...warning], (c) => c.Node.toLowerCase());
        const withStatus = (node) => {
          const checks = failing.get(node.Node.toLowerCase()) ?? [], number = (status) => checks.filter((c) => c.Status === status).length;
          return { ...node, status: worst(checks), critical: number("critical"), warning: number("warning"), hidesChecks };
        };
        list.show(nodes.map(withStatus).sort(byStatus), all.some((result) => result.filtered));
        return all.some((result) => result.stale);
      },
    };
  };

  // readNode returns a node with its services and checks. node is null if it does not exist or is hidden.
  async function readNode(name) {
    if (name === "." || name === "..") throw new APIError(0, `A browser cannot address the node "${name}". Use holdfast catalog.`);
    const [entry, checks] = await Promise.all(["catalog/node-services", "health/node"].map((path) => read(`/v1/${path}/${encodeURIComponent(name)}`, stale)));
    return {
      node: entry.value?.Node, services: entry.value?.Services ?? [], checks: checks.value.map((c) => ({ ...c, status: c.Status })).sort(byStatus),
      filtered: entry.filtered || checks.filtered, stale: entry.stale || checks.stale,
    };
  }

  // The checks of a node also decide the health of its instances.
  const checksOf = (service, checks) => checks.filter((c) => !c.ServiceID || sameName(c.ServiceID, service.ID));
  const health = (checks) => checks.length > 0 ? dot(checkTones[worst(checks)], worst(checks)) : dot("", "no checks");
  const checkList = () => new List("check", {
    Check: (c) => [c.CheckID, note(c.Type)], "Applies to": (c) => c.ServiceID ? instanceLink(c.Node, c.ServiceID) : "the node",
    Status: (c) => [check(c), note(c.StatusChangedAt && `since ${instant(c.StatusChangedAt)}`)],
  }, (c) => [c.CheckID, c.Name, c.ServiceID, c.Status, c.Output].join(" "));

  const facts = (entries) => h("dl", { class: "card facts" },
    entries.filter(([, value]) => value).map(([label, value]) => h("div", { class: "wide" }, h("dt", null, label), h("dd", null, value))));
  const tagged = (addresses, format) => Object.entries(addresses ?? {}).map(([tag, a]) => [`Address (${tag})`, address(format(a))]);
  const metadata = (title, meta) => section(title, table({ Key: ([key]) => key, Value: ([, value]) => value }, Object.entries(meta ?? {}), "None."));
  const missing = (noun) => h("p", { class: "card empty" }, `This ${noun} is not in the catalog, or ACLs hide it.`,
    !account.token && [" ", link("Log in", "login"), " with a token that can read it."]);

  views["catalog-node"] = ({ name = "" }) => {
    const checks = checkList(), head = h("div"), meta = h("div");
    const services = new List("instance", {
      Instance: (s) => instanceLink(name, s.ID), Service: (s) => link(s.Service, "service", { name: s.Service }),
      Address: (s) => address(s.address), Health: (s) => health(s.checks), "Tags, meta": labels,
    }, (s) => [s.ID, s.Service, s.address, s.status, ...(s.Tags ?? [])].join(" "), { metadata: (s) => pairs(s.Meta) });
    const body = h("div", { hidden: true }, section("Checks", checks.element), section("Services", services.element), meta);
    return {
      section: "nodes", title: name, every: 3000, element: h("div", null, h("h1", null, link("Nodes", "nodes"), " / ", name), head, body),
      async refresh() {
        const found = await readNode(name), { node } = found;
        body.hidden = !node;
        patch(head, !node ? missing("node") : facts([
          ["Address", address(node.Address)], ...tagged(node.TaggedAddresses, String), ["ID", node.ID && mono(node.ID)],
          ["See also", [link("Events", "timeline", { node: node.Node }), ", ", link("sessions", "sessions", { node: node.Node })]],
        ]));
        const withStatus = (s) => {
          const own = checksOf(s, found.checks);
          return { ...s, address: addressOf(node, s), checks: own, status: worst(own) };
        };
        checks.show(found.checks, found.filtered);
        services.show(found.services.map(withStatus).sort(byStatus), found.filtered);
        patch(meta, metadata("Metadata", node?.Meta));
        return found.stale;
      },
    };
  };

  views.instance = ({ node: name = "", id = "" }) => {
    const checks = checkList(), head = h("div"), meta = h("div");
    const body = h("div", { hidden: true }, section("Checks", checks.element), meta);
    return {
      section: "nodes", title: id, every: 3000, element: h("div", null, h("h1", null, link("Nodes", "nodes"), " / ", nodeLink(name), " / ", id), head, body),
      async refresh() {
        const found = await readNode(name), { node } = found, s = found.services.find((service) => sameName(service.ID, id));
        body.hidden = !s;
        if (!s) {
          patch(head, missing("instance"));
          return found.stale;
        }
        const own = checksOf(s, found.checks);
        patch(head, facts([
          ["Service", link(s.Service, "service", { name: s.Service })], ["Health", health(own)], ["Address", address(addressOf(node, s))],
          ...tagged(s.TaggedAddresses, (a) => hostPort(a.Address, a.Port)), ...(s.Ports ?? []).map((p) => [`Port (${p.Name})`, String(p.Port)]),
          ["Tags", s.Tags?.length && tags(s.Tags)], ["Weights", `${s.Weights.Passing} if passing, ${s.Weights.Warning} with a warning`],
        ]));
        checks.show(own);
        patch(meta, metadata("Metadata of the instance", s.Meta), metadata("Metadata of the node", node.Meta));
        return found.stale;
      },
    };
  };
})();
