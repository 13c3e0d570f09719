// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Elements that the pages of services and nodes share.
"use strict";

const checkTones = { critical: "bad", warning: "warn", passing: "ok" }, checkOrder = Object.keys(checkTones);
const worst = (checks) => checkOrder.find((status) => checks.some((c) => c.Status === status)) ?? "passing";
const byStatus = (a, b) => checkOrder.indexOf(a.status) - checkOrder.indexOf(b.status);
const statusCounts = (s) => checkOrder.filter((status) => s[status] > 0).map((status) => h("div", null, dot(checkTones[status], `${count(s[status])} ${status}`)));
// A node delays the output of its checks unless their status changes, and a new check is already critical.
const awaitsOutput = (c) => c.Status !== "passing" && c.Type && c.Type !== "ttl";
const output = (c) => c.Output ? h("pre", { tabindex: 0 }, c.Output) : note(awaitsOutput(c) && "No output yet. It arrives within a minute after the check has run.");
const check = (c) => h("div", { class: "check" }, dot(checkTones[c.Status] ?? "", `${c.Name || c.CheckID}: ${c.Status}`), note(c.Notes), output(c));

const nodeLink = (name) => link(name, "catalog-node", { name });
const instanceLink = (node, id) => link(id, "instance", { node, id });

const hostPort = (host, port) => !port ? host : host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
const addressOf = (node, service) => service.SocketPath || hostPort(service.Address || node.Address, service.Port);

// pairs returns metadata as a list of key=value, without empty values.
const pairs = (meta) => Object.entries(meta ?? {}).filter(([, value]) => value).map(([key, value]) => `${key}=${value}`);
const labels = (service) => [tags(service.Tags), pairs(service.Meta).map(note)];
