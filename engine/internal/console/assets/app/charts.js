// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Draws the samples of /ui/data.
"use strict";

const Charts = (() => {
  // extend adds the rows of a response to a series, which is null at first. A series has its times, step and span in seconds.
  function extend(series, data) {
    series ??= { times: [], columns: {}, newest: null };
    const shift = Date.now() - data.at; // the browser's clock may differ from the node's
    Object.assign(series, { step: data.step_ms / 1000, span: data.span_ms / 1000, now: Date.now() / 1000, newest: data.times.at(-1) ?? series.newest });
    series.times.push(...data.times.map((t) => (t + shift) / 1000));
    for (const [key, values] of Object.entries(data.columns)) (series.columns[key] ??= []).push(...values);
    const surplus = series.times.findIndex((t) => t >= series.now - series.span - series.step);
    if (surplus > 0) for (const values of [series.times, ...Object.values(series.columns)]) values.splice(0, surplus);
    return series;
  }

  // windowOf returns the visible time range. It grows with the history until it reaches the full span, and then slides.
  function windowOf(s) {
    const first = s.times.length > 0 ? s.times[0] : s.now;
    const shown = Math.min(s.span, Math.max(s.now - first, 60 * s.step));
    return { min: s.now - shown, max: s.now };
  }

  const units = {
    ms: (v) => (v >= 1000 ? figure(v / 1000) + " s" : v < 0.1 ? figure(v * 1000) + " µs" : figure(v) + " ms"),
    s: duration,
    "/s": (v) => figure(v) + "/s",
    count: (v) => count(Math.round(v)),
  };

  // Tick intervals for axes in seconds, chosen so that ticks fall on round minutes and hours.
  const durations = [0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 14400, 21600, 43200, 86400, 172800, 432000, 864000];
  const times = durations.filter((d) => d >= 1 && d <= 86400);
  const counts = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 2000, 5000, 10000];

  const color = (name) => getComputedStyle(document.documentElement).getPropertyValue("--" + name).trim();

  // shade highlights the periods in which any log of this node was failed over.
  function shade(u, series) {
    const over = Object.entries(series.columns).filter(([key]) => key.startsWith("over")).map(([, values]) => values);
    const { ctx, bbox } = u;
    ctx.save();
    ctx.beginPath();
    ctx.rect(bbox.left, bbox.top, bbox.width, bbox.height);
    ctx.clip();
    ctx.fillStyle = color("shade");
    for (let i = 0; i < series.times.length; i++) {
      if (!over.some((values) => values[i] > 0)) continue;
      let end = i;
      while (end + 1 < series.times.length && over.some((values) => values[end + 1] > 0)) end++;
      const left = u.valToPos(series.times[i] - series.step, "x", true), right = u.valToPos(series.times[end], "x", true);
      ctx.fillRect(left, bbox.top, Math.max(right - left, 1), bbox.height);
      i = end;
    }
    ctx.restore();
  }

  class Chart {
    constructor(spec, series) {
      Object.assign(this, { spec, series, format: units[spec.unit] });
      this.lines = spec.lines.map((line) => ({ ...line, value: h("b", null, "–") }));
      this.plot = h("div", { class: "plot", role: "img" });
      this.empty = h("p", { class: "no-data", hidden: true }, spec.empty);
      this.element = h("figure", { class: "card chart", id: "chart-" + spec.id },
        h("figcaption", null, h("h3", { title: spec.help }, spec.title), spec.caption), this.plot,
        h("ul", { class: "legend" }, this.lines.map((l) => h("li", null, h("span", { class: "swatch c" + l.color }), l.label, " ", l.value))));
    }

    // build draws the chart from scratch. Its element must be in the document.
    build() {
      this.u?.destroy();
      const { series, spec: { unit, log, steps } } = this;
      const axis = { stroke: color("muted"), font: "12px system-ui, sans-serif", ticks: { show: false }, grid: { stroke: color("grid"), width: 1 } };
      const y = {
        ...axis, size: unit === "s" ? 80 : 62, gap: 6,
        values: (u, splits, axis, space, step) => splits.map((v) => this.format(v, step)),
      };
      if (log) y.splits = powers;
      if (unit === "s") y.incrs = durations;
      if (unit === "count") y.incrs = counts;
      const paths = steps ? uPlot.paths.stepped({ align: 1 }) : uPlot.paths.linear();
      this.u = new uPlot({
        width: this.plot.clientWidth, height: this.plot.clientHeight,
        legend: { show: false },
        padding: [8, 6, 0, 0],
        cursor: { sync: { key: "time" }, drag: { x: false, y: false }, points: { size: 7 } },
        scales: {
          x: { range: () => { const w = windowOf(series); return [w.min, w.max]; } },
          y: log ? { distr: 3, range: logRange } : { range: (u, min, max) => [unit === "s" && min > 0 ? min - (max - min) * 0.1 - 0.5 : 0, top(min, max, unit)] },
        },
        axes: [{ ...axis, incrs: times, space: 72, size: 30, gap: 8, values: clock }, y],
        series: [{}, ...this.lines.map((l) => ({ stroke: color("c" + l.color), width: l.key === "max" ? 1.25 : 1.75, paths, points: { show: false }, spanGaps: false }))],
        hooks: { drawClear: [(u) => shade(u, series)], setCursor: [() => this.values()] },
      }, this.data(), this.plot);
      this.plot.append(this.empty);
      this.draw();
    }

    data() {
      return [this.series.times, ...this.lines.map((l) => this.series.columns[l.key] ?? [])];
    }

    draw() {
      const { series } = this, data = this.data(), from = windowOf(series).min;
      const first = series.times.findIndex((t) => t >= from);
      const some = data.slice(1).some((values) => values.some((v, i) => v !== null && i >= first && first >= 0));
      this.empty.hidden = some;
      this.plot.classList.toggle("is-empty", !some);
      this.u.setData(data);
      this.values();
    }

    // values updates the legend with the values at the cursor, or with the newest values.
    values() {
      const { series, spec } = this, at = this.u?.cursor.idx ?? series.times.length - 1;
      const texts = this.lines.map((l) => {
        const v = series.columns[l.key]?.[at], text = v === null || v === undefined ? "–" : this.format(v);
        if (l.value.textContent !== text) l.value.textContent = text;
        return text;
      });
      this.plot.setAttribute("aria-label", `${spec.title}: ${spec.help} Now: ${texts.join(", ")}.`);
    }

    resize() {
      this.u?.setSize({ width: this.plot.clientWidth, height: this.plot.clientHeight });
    }
  }

  // clock formats the labels of the time axis. It omits seconds if ticks are at least
  // a minute apart, and omits labels at the edges, where they do not fit.
  function clock(u, splits, axis, space, step) {
    const seconds = step < 60 ? { second: "2-digit" } : {};
    const form = new Intl.DateTimeFormat(undefined, { hour: "2-digit", minute: "2-digit", hour12: false, ...seconds });
    return splits.map((t) => {
      const part = (t - u.scales.x.min) / (u.scales.x.max - u.scales.x.min);
      return part < 0.05 || part > 0.93 ? "" : form.format(new Date(t * 1000));
    });
  }

  const top = (min, max, unit) => (max === null || max === undefined ? 1 : unit === "count" ? Math.max(max * 1.15, 4) : unit === "s" && max > min ? max + (max - min) * 0.1 : Math.max(max * 1.12, 1));

  // logRange spans at least two whole powers of ten, which keeps the axis stable.
  function logRange(u, min, max) {
    if (!(min > 0)) return [0.1, 10];
    const low = Math.floor(Math.log10(min)), high = Math.max(Math.ceil(Math.log10(max)), low + 2);
    return [10 ** low, 10 ** high];
  }

  function powers(u, axis, min, max) {
    const out = [];
    for (let e = Math.round(Math.log10(min)); 10 ** e <= max * 1.0001; e++) out.push(10 ** e);
    return out;
  }

  // Charts share one series and one time range. onRange is called when the user selects another range.
  return class {
    constructor(onRange) {
      Object.assign(this, { range: "10m", series: null, charts: [], grid: h("div", { class: "charts" }), scheme: matchMedia("(prefers-color-scheme: dark)") });
      const buttons = Object.entries({ "10m": "10 min", "6h": "6 h" }).map(([range, label]) => h("button", {
        type: "button", "data-range": range, "aria-pressed": String(range === this.range),
        onclick: () => {
          for (const b of buttons) b.setAttribute("aria-pressed", String(b.dataset.range === range));
          this.range = range;
          this.reset();
          onRange();
        },
      }, label));
      this.element = h("div", null,
        h("div", { class: "section-head" }, h("h2", null, "Metrics"), h("div", { class: "ranges", role: "group", "aria-label": "Time shown" }, buttons)), this.grid);
      this.observer = new ResizeObserver(() => this.charts.forEach((c) => c.resize()));
      this.observer.observe(this.grid);
      this.scheme.onchange = () => this.charts.forEach((c) => c.build());
    }

    // query returns the parameters that request the missing rows.
    query() {
      return { range: this.range, after: this.series?.newest };
    }

    // reset discards the rows. The next call of show replaces the charts.
    reset() {
      this.series = null;
    }

    // show adds the rows of a response. specs describe the charts, and are used only for a new series.
    show(data, specs) {
      const first = !this.series;
      this.series = extend(this.series, data);
      if (!first) return this.charts.forEach((c) => c.draw());
      this.charts.forEach((c) => c.u.destroy());
      this.charts = specs.map((spec) => new Chart(spec, this.series));
      this.grid.replaceChildren(...this.charts.map((c) => c.element));
      this.charts.forEach((c) => c.build());
    }

    close() {
      this.observer.disconnect();
      this.scheme.onchange = null;
      this.charts.forEach((c) => c.u.destroy());
    }
  };
})();
