// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Services, their instances, and the output of their health checks.
"use strict";

(() => {
  views.services = ({ find }) => {
    const list = new List("service", { Service: (s) => link(s.name, "service", { name: s.name }), Instances: statusCounts, Tags: (s) => tags(s.tags) },
      (s) => [s.name, ...s.tags, s.status, s.warning > 0 ? "warning" : ""].join(" "), { find });
    return {
      section: "services", title: "Services", every: 3000, element: h("div", null, h("h1", null, "Services"), list.element),
      async refresh() {
        const { value, filtered, stale } = await read("/v1/health/summary", { stale: "" });
        list.show(value, filtered);
        return stale;
      },
    };
  };

  // reason formats a part of the explanation of DNS. The server has made the decision and written the text.
  const reason = (r) => [r.text, r.since && [" since ", time(r.since)], r.remedy && `. ${r.remedy}`];

  function inDNS(explained) {
    if (!explained) return dot("", "unknown");
    const reasons = explained.reasons ?? [];
    const tone = explained.included ? "ok" : reasons.every((r) => r.code === "dns_off") ? "" : "bad";
    return [dot(tone, explained.included ? "included" : "omitted"), reasons.map((r) => note(reason(r)))];
  }

  // explainService returns a service's explanation. The page is useful without one, so a failure becomes a note.
  const explainService = (service) => read("/v1/agent/explain", { service }).then(
    ({ value }) => ({ instances: value.instances, heading: `DNS is explained for ${value.name} on node ${value.node}.`, notes: value.notes ?? [] }),
    (error) => ({ instances: [], heading: `DNS cannot be explained. ${explain(error)}`, notes: [] }));

  views.service = ({ name = "" }) => {
    const key = (node, id) => JSON.stringify([node, id]);
    let explained = new Map();
    const list = new List("instance", {
      Instance: (e) => [instanceLink(e.Node.Node, e.Service.ID), note(["on ", nodeLink(e.Node.Node)])],
      Address: (e) => address(addressOf(e.Node, e.Service)), "Tags, meta": (e) => labels(e.Service),
      Checks: (e) => e.Checks?.length ? e.Checks.map(check) : dot("", "no checks"), DNS: (e) => inDNS(explained.get(key(e.Node.Node, e.Service.ID))),
    }, (e) => [e.Service.ID, e.Node.Node, addressOf(e.Node, e.Service), e.status, ...(e.Service.Tags ?? [])].join(" "),
    { metadata: (e) => [...pairs(e.Service.Meta), ...pairs(e.Node.Meta)] });
    const notes = h("p", { class: "hint" });
    return {
      section: "services", title: name, every: 3000, element: h("div", null, h("h1", null, link("Services", "services"), " / ", name), list.element, notes),
      async refresh() {
        const explanation = explainService(name); // without a leader it takes some seconds, so the instances are shown first
        const { value, filtered, stale } = await read("/v1/health/service/" + encodeURIComponent(name), { stale: "" });
        list.show(value.map((e) => ({ ...e, status: worst(e.Checks ?? []) })).sort(byStatus), filtered);
        const dns = await explanation;
        explained = new Map(dns.instances.map((i) => [key(i.node, i.service_id), i]));
        list.render();
        patch(notes, dns.heading, dns.notes.map((r) => note(["Note: ", reason(r)])));
        return stale;
      },
    };
  };
})();
