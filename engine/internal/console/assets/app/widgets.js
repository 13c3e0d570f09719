// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Elements and formats that the views share.
"use strict";

// views maps a route to a function that takes its parameters and returns
// {section, title, element, refresh, every, leave, edits}. The router calls refresh once, and repeats it if every is set (in ms).
// refresh returns true if it shows stale data.
// It calls leave, if that is set, before it shows another view. edits is the key whose draft the view shows.
const views = {};

// route returns the URL of a view. Names are parameters, so they may contain any character.
function route(name, parameters = {}) {
  const search = new URLSearchParams(Object.entries(parameters).filter(([, value]) => value)).toString();
  return "#/" + name + (search && "?" + search);
}

const link = (text, name, parameters) => h("a", { href: route(name, parameters) }, text);
const dot = (tone, text) => h("span", { class: "dot " + tone }, text);
const note = (text) => text ? h("span", { class: "note" }, text) : null;
// instant shows a timestamp of the API with its zone, in the form that commands and the restore accept.
const instant = (at) => at.replace(/\.\d+/, "");
const time = (at) => h("time", { datetime: at, title: new Date(at).toString() }, instant(at));
// loading is hidden while the banner reports an error.
const loading = (text = "Loading…") => h("span", { class: "loading" }, text);
// legible quotes a name whose spaces or control characters would be invisible, and keyName also keeps repeated spaces.
const legible = (name) => /^\s|\s$|\s\s|\p{Cc}/u.test(name) ? JSON.stringify(name) : name;
const keyName = (name) => h("span", { class: "verbatim" }, legible(name));
// heldSince describes when a lock was acquired.
const heldSince = (at) => at ? ["since ", time(at)] : "since an unknown time";
const mono = (text) => h("span", { class: "mono" }, text);
const address = (text) => h("span", { class: "mono address" }, text);
const capitalize = (text) => text.charAt(0).toUpperCase() + text.slice(1);
const tags = (all) => h("span", null, (all ?? []).map((tag) => h("span", { class: "tag" }, tag)));
const field = (label, control) => h("label", { class: "field" }, h("span", null, label), control);
const section = (title, ...children) => h("section", null, h("h2", null, title), children);
const tile = (label, value, detail, tone = "") => h("div", { class: "card tile " + tone }, h("dt", null, label), h("dd", null, h("b", null, value), note(detail)));
const count = (n) => n.toLocaleString("en-US");
const plural = (n, noun) => `${count(n)} ${noun}${n === 1 ? "" : "s"}`;

// figure formats a measurement with three significant digits, or as a whole number.
const figure = (v) => (v >= 1000 ? count(Math.round(v)) : String(+v.toPrecision(3)));

// duration formats seconds in one or two units. Days are omitted if the resolution, in seconds, is finer than an hour.
function duration(seconds, resolution = Infinity) {
  const two = (unit, name, sub, subName) => {
    const rest = Math.floor((seconds % unit) / sub);
    return `${Math.floor(seconds / unit)} ${name}` + (rest > 0 ? ` ${rest} ${subName}` : "");
  };
  if (seconds >= 360000 && resolution >= 3600) return two(86400, "d", 3600, "h");
  if (seconds >= 3600) return two(3600, "h", 60, "min");
  if (seconds >= 60) return two(60, "min", 1, "s");
  return seconds > 0 && seconds < 1 ? figure(seconds * 1000) + " ms" : figure(seconds) + " s";
}

function bytes(n) {
  const power = Math.min(Math.floor(Math.log2(Math.max(n, 1)) / 10), 4);
  return `${+(n / 1024 ** power).toPrecision(3)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

// ago compares two times of the cluster, because the browser's clock may differ.
function ago(then, now) {
  const seconds = Math.max((new Date(now) - new Date(then)) / 1000, 0);
  const [size, unit] = [[86400, "d"], [3600, "h"], [60, "min"]].find(([size]) => seconds >= size) ?? [1, "s"];
  return h("time", { datetime: then, title: then }, `${Math.floor(seconds / size)} ${unit} ago`);
}

// table renders rows with columns, an object that maps each heading to a function of a row. The roles are explicit
// because narrow screens change how the elements are displayed.
function table(columns, rows, empty) {
  if (rows.length === 0) return h("p", { class: "card empty" }, empty);
  const cell = ([heading, render], i, row) => i === 0
    ? h("th", { role: "rowheader", scope: "row" }, render(row))
    : h("td", { role: "cell", "data-label": heading }, h("div", null, render(row)));
  return h("table", { role: "table", class: "card" },
    h("thead", { role: "rowgroup" }, h("tr", { role: "row" }, Object.keys(columns).map((heading) => h("th", { role: "columnheader", scope: "col" }, heading)))),
    h("tbody", { role: "rowgroup" }, rows.map((row) => h("tr", { role: "row" }, Object.entries(columns).map((column, i) => cell(column, i, row))))));
}

// A List is a table with a filter. It renders one page at a time, so its length does not slow the browser.
class List {
  static pageSize = 100;

  static positions = new Map(); // the filter and the page of the lists that the user has visited, by URL and noun

  // search returns the text of a row that the filter matches, and metadata its key=value pairs. find is the initial filter.
  constructor(noun, columns, search, { metadata = () => [], find = "" } = {}) {
    const place = location.hash + " " + noun, { text, page } = List.positions.get(place) ?? { text: find, page: 0 };
    Object.assign(this, { noun, columns, search, metadata, place, page, rows: null });
    const turn = (label, step) => h("button", { type: "button", onclick: () => this.moveTo(this.page + step) }, label);
    this.filter = h("input", { type: "search", value: text, oninput: () => this.moveTo(0) });
    this.pager = h("div", { class: "actions", hidden: true }, turn("Previous", -1), turn("Next", 1));
    this.status = h("p", { class: "hint", role: "status" }, loading());
    this.body = h("div");
    this.element = h("div", { class: "list" }, h("div", { class: "toolbar" }, field(`Filter ${noun}s`, this.filter), this.pager), this.body, this.status);
  }

  show(rows, filtered) {
    Object.assign(this, { rows, filtered });
    this.render();
  }

  moveTo(page) {
    this.page = page;
    if (this.filter.value || page > 0) List.positions.set(this.place, { text: this.filter.value, page });
    else List.positions.delete(this.place);
    this.render();
  }

  // matches compares a complete pair of metadata exactly, so that rack=r1 omits rack=r10.
  matches(row, text) {
    const isPair = /=./.test(text), matchesPair = (pair) => isPair ? pair.toLowerCase() === text : pair.toLowerCase().includes(text);
    return this.search(row).toLowerCase().includes(text) || this.metadata(row).some(matchesPair);
  }

  render() {
    if (!this.rows) return;
    const text = this.filter.value.toLowerCase(), size = List.pageSize;
    const matches = text ? this.rows.filter((row) => this.matches(row, text)) : this.rows;
    this.page = Math.max(Math.min(this.page, Math.ceil(matches.length / size) - 1), 0);
    const first = this.page * size, rows = matches.slice(first, first + size);
    this.pager.hidden = matches.length <= size;
    patch(this.body, table(this.columns, rows, this.emptyText(text)));
    patch(this.status, this.pager.hidden ? "" : `${count(first + 1)} to ${count(first + rows.length)} of `, plural(matches.length, this.noun) + ".",
      this.filtered ? [" ACLs may hide others. ", account.token ? [link("Your token", "login"), " cannot read them."] : [link("Log in", "login"), " with a token that can read them."]] : null);
  }

  emptyText(filter) {
    if (filter) return `No ${this.filtered ? "visible " : ""}${this.noun}s match.`;
    return this.filtered ? `If there are ${this.noun}s, ACLs hide them.` : `No ${this.noun}s.`;
  }
}

// partitionLinks lets the user choose a partition, if the cluster has several.
function partitionLinks(name, current) {
  const element = h("p", { class: "partitions" });
  readCluster().then(({ leaders }) => {
    const all = Object.keys(leaders);
    if (all.length < 2) return;
    patch(element, "Partition:", all.map((partition) => h("a", { href: route(name, { partition }), "aria-current": partition === (current ?? "default") && "true" }, partition)));
  }, () => {}); // the view reports a node that does not respond
  return element;
}
