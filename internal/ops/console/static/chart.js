// Defines <time-chart data-chart="JSON">, a line chart with axes and values on hover. It follows
// its width, its data and the color scheme. This is the only file that uses uPlot.
"use strict";

/**
 * @typedef {object} ChartData The type chart in chart.go.
 * @property {number[]} times Unix seconds, ascending.
 * @property {number} span The time axis covers at least this many seconds. With 0, it fits the times.
 * @property {{label: string, values: number[]}[]} series
 * @property {string} unit
 * @property {boolean} fromZero
 * @property {string} zone The name of the node's time zone.
 * @property {number} zoneOffset Seconds east of UTC.
 */

(() => {
  const font = "12px system-ui, sans-serif";
  const lineColors = ["--accent", "--second", "--ill"];
  const darkScheme = matchMedia("(prefers-color-scheme: dark)");
  const precise = new Intl.NumberFormat("en-US", { maximumSignificantDigits: 10 });
  const compact = new Intl.NumberFormat("en-US", { notation: "compact", maximumSignificantDigits: 6 });
  const formatTime = uPlot.fmtDate("{MMM} {D} {HH}:{mm}:{ss}");
  // Each row has the smallest step between ticks in seconds, and their format.
  const timeTicks = [[86400, "{MMM} {D}"], [60, "{HH}:{mm}"], [1, "{HH}:{mm}:{ss}"], [0.001, "{HH}:{mm}:{ss}.{fff}"]];

  /** @type {(element: HTMLElement) => number} The stylesheet sets the height of the plot. */
  const heightOf = (element) => parseFloat(getComputedStyle(element).minHeight);

  /**
   * Resolves a color of the stylesheet, because a canvas understands neither var nor light-dark.
   * @param {HTMLElement} element
   * @param {string} name
   * @returns {string}
   */
  function resolveColor(element, name) {
    element.style.color = `var(${name})`;
    const color = getComputedStyle(element).color;
    element.style.color = "";
    return color;
  }

  /**
   * @param {HTMLElement} element
   * @param {ChartData} data
   * @returns {object} The options for uPlot.
   */
  function optionsFor(element, data) {
    const grid = { stroke: resolveColor(element, "--edge"), width: 1 };
    const axis = { stroke: resolveColor(element, "--faint"), font, grid, ticks: { show: false } };
    const inZone = (seconds) => new Date((seconds + data.zoneOffset + new Date(seconds * 1000).getTimezoneOffset() * 60) * 1000);
    const timeRange = ({ data: [times] }) => {
      const last = times.at(-1) ?? Date.now() / 1000;
      const first = Math.min(times[0] ?? last, last - data.span);
      // uPlot would stretch a single instant to several years
      return first < last ? [first, last] : [last - 2, last + 2];
    };
    // A line that is too short to see is shown as points.
    const isTiny = ({ data: [times] }) => times.length < 3 || times.at(-1) - times[0] < data.span / 100;
    const stroke = (i) => resolveColor(element, lineColors[i % lineColors.length]);
    const isWhole = (plot) => plot.data.slice(1).every((values) => values.every(Number.isInteger));
    // Without a pointer on a chart, the legend shows the newest values.
    const legend = (format) => (plot, value, series, index) => {
      const shown = index === null ? plot.data[series].at(-1) : value;
      return shown === null || shown === undefined ? "" : format(shown);
    };
    return {
      width: element.clientWidth,
      height: heightOf(element),
      // A label may be centered on either end of the time axis. Without a span, it can show
      // milliseconds, and needs more room.
      padding: data.span ? [10, 28, 0, 0] : [10, 44, 0, 12],
      tzDate: inZone,
      // All charts of a page share their cursor.
      cursor: { y: false, drag: { x: false, y: false }, sync: { key: "page" } },
      scales: {
        x: { range: timeRange },
        y: data.fromZero ? { range: (_, min, max) => uPlot.rangeNum(0, max || 1, 0.1, true) } : {},
      },
      axes: [
        { ...axis, values: timeTicks, space: 90, size: 26, grid: { show: false } },
        {
          ...axis,
          values: (_, ticks) => ticks.map((tick) => (tick === null ? "" : (Math.abs(tick) < 1e5 ? precise : compact).format(tick))),
          filter: (plot, ticks) => (isWhole(plot) ? ticks.map((tick) => (Number.isInteger(tick) ? tick : null)) : ticks),
          size: (_, labels) => 12 + 7 * Math.max(3, ...(labels ?? []).map((label) => label.length)),
        },
      ],
      series: [
        { label: "Time", value: (_, seconds) => (seconds === null ? "" : `${formatTime(inZone(seconds))} ${data.zone}`) },
        ...data.series.map((series, i) => ({
          label: series.label,
          stroke: stroke(i),
          fill: data.fromZero && i === 0 ? stroke(i).replace(")", ", 0.09)") : undefined,
          width: 1.8,
          points: { show: isTiny },
          value: legend((value) => `${precise.format(value)} ${data.unit}`.trim()),
        })),
      ],
    };
  }

  class TimeChart extends HTMLElement {
    static observedAttributes = ["data-chart"];
    #plot = null;
    #layout = ""; // everything that uPlot cannot change in an existing plot
    #draw = () => this.draw();
    #resizes = new ResizeObserver(this.#draw);

    connectedCallback() {
      this.#resizes.observe(this); // also causes the first drawing
      darkScheme.addEventListener("change", this.#draw);
    }

    disconnectedCallback() {
      this.#resizes.disconnect();
      darkScheme.removeEventListener("change", this.#draw);
      // A refresh puts the element back at once.
      queueMicrotask(() => this.isConnected || this.discardPlot());
    }

    attributeChangedCallback() {
      if (this.#plot) this.draw();
    }

    discardPlot() {
      this.#plot?.destroy();
      this.#plot = null;
    }

    draw() {
      if (this.clientWidth === 0) return;
      /** @type {ChartData} */
      const data = JSON.parse(this.dataset.chart);
      const columns = [data.times, ...data.series.map((series) => series.values)];
      const layout = JSON.stringify([darkScheme.matches, data.unit, data.span, data.zoneOffset, data.series.map((series) => series.label)]);
      if (layout !== this.#layout) this.discardPlot();
      this.#layout = layout;
      this.#plot ??= new uPlot(optionsFor(this, data), columns, this);
      this.#plot.setSize({ width: this.clientWidth, height: heightOf(this) });
      this.#plot.setData(columns);
    }
  }

  customElements.define("time-chart", TimeChart);
})();
