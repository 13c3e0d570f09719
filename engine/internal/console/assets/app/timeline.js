// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// What has happened in the cluster, from /v1/operator/events.
"use strict";

(() => {
  const limit = 1000;

  function lasted({ at, span }) {
    if (!span) return null;
    if (span.ongoing) return dot("warn", "ongoing");
    if (!span.until) return note("end unknown");
    const length = duration(Math.round((new Date(span.until) - new Date(at)) / 1000));
    return note(span.interrupted ? `${length}, until ${span.observer} stopped` : `for ${length}`);
  }

  function author(a) {
    const token = a.accessor ? "token " + a.accessor : "a client";
    const who = a.description ? `“${a.description}” (${token})` : token;
    return `By ${who}${a.address ? " from " + a.address : ""} through node ${a.node}.`;
  }

  const outcome = ({ span }) => span?.outcome && h("div", null, dot("ok", capitalize(span.outcome) + "."));

  const undo = ({ change, partition }) => change && link(`Undo change ${change}`, "undo", { change, partition });

  const restore = (e) => e.restore && [note("To restore the earlier version:"), h("pre", { class: "command", tabindex: 0 }, e.restore)];

  // Each of these makes the list incomplete.
  const caveats = (t) => [
    ...(t.missing ?? []).map((m) => `The latest events of server ${m.node} may be missing: ${m.error}.`),
    t.withheld && `Only events that need no token are shown: ${t.withheld}.`,
    t.more && `Only the newest ${count(limit)} events are shown. Select a kind to see older ones.`,
    ...(t.dropped ?? []).map((d) => `${plural(d.count, "event")} of the kind ${d.kind} gave way to newer ones.`),
  ].filter(Boolean);

  views.timeline = ({ kind, node, subject, accessor }) => {
    const list = new List("event", {
      Time: (e) => [time(e.at), lasted(e)],
      Kind: (e) => link(e.kind, "timeline", { kind: e.kind, node, subject, accessor }),
      Node: (e) => (e.node ? link(e.node, "timeline", { kind, node: e.node, subject, accessor }) : "–"),
      Event: (e) => [capitalize(e.summary), e.detail ? ": " + e.detail : "", ".", outcome(e),
        note(e.author && [author(e.author), " ", e.author.accessor && !accessor && link("All events of this token", "timeline", { accessor: e.author.accessor })]), note(e.span?.ongoing && e.remedy), note(undo(e)), restore(e)],
    }, (e) => [e.kind, e.node, e.summary, e.detail, e.span?.outcome, e.author && author(e.author)].join(" "));
    const selection = [kind && `of the kind ${kind}`, node && `about node ${node}`, subject && `about ${subject}`, accessor && `by the token ${accessor}`].filter(Boolean);
    const notes = h("div");
    return {
      section: "timeline", title: "Timeline", every: 3000,
      element: h("div", null, h("h1", null, "Timeline"),
        h("p", { class: "hint" }, selection.length > 0 ? [`Events ${selection.join(", ")}. `, link("Show all events", "timeline")] : "The newest event is first."),
        notes, list.element),
      async refresh() {
        const { value, filtered } = await read("/v1/operator/events", { kind, node, subject, accessor, limit });
        patch(notes, caveats(value).map((text) => h("p", { class: "hint" }, text)));
        list.show(value.events.toReversed(), filtered);
      },
    };
  };
})();
