// The only script of report.html: the button that copies the bug report, the view of every operation, and what
// makes links and wide drawings show the right place.
// It never turns text into markup.
"use strict";

const ROW = 24;
const AXIS = 22;
const FAULT_LINE = 16;
const FAULT_LINES = 3;
// A canvas cannot be much higher, so more workers get thinner rows.
const MAX_HEIGHT = 6000;
const COLOURS = ["#2ea067", "#dc911e", "#80868f"];
const OUTCOMES = ["ok", "fail", "info"];
const RED = "#d6485c";
const FONT = "12px ui-monospace, monospace";
const LETTER = 7.3;

function offerCopy(button) {
  const text = document.getElementById("markdown");
  button.hidden = false;
  button.onclick = async () => {
    text.select();
    // A page that is served without TLS has no access to the clipboard but this older one.
    const written = navigator.clipboard?.writeText(text.value).then(() => true, () => false);
    const isCopied = (await written) || document.execCommand("copy");
    document.getElementById("copied").textContent = isCopied ? "Copied." : "Selected; press Ctrl+C.";
  };
}

// Returns the number of items of a sorted list that are at most `value`.
function rank(sorted, value) {
  let low = 0;
  let high = sorted.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (sorted[middle] <= value) low = middle + 1;
    else high = middle;
  }
  return low;
}

// Undoes the encoding of `Row` in history.rs.
function decode({ operations, texts, workers, witness, culprit }) {
  const cited = new Set(witness);
  let start = 0;
  let call = 0;
  return operations.map(([wait, skipped, duration, events, process, outcome, key, node, label]) => {
    start += wait;
    call += skipped;
    return {
      start, call, process, outcome,
      end: start + duration,
      ret: call + events,
      isOpen: events === 0,
      worker: process % workers,
      key: texts[key], node: texts[node], label: texts[label],
      isCited: cited.has(call) || cited.has(call + events),
      isCulprit: culprit === call || culprit === call + events,
    };
  });
}

// The horizontal axis, on which events stand at their times or one unit apart. It gives each operation its `from` and `to`.
class Scale {
  constructor(operations, isTime) {
    const events = operations.flatMap(it => it.isOpen ? [[it.call, it.start]] : [[it.call, it.start], [it.ret, it.end]]);
    events.sort((one, other) => one[0] - other[0]);
    const indexes = events.map(event => event[0]);

    this.isTime = isTime;
    this.times = events.map(event => event[1]);
    this.first = isTime ? this.times[0] ?? 0 : -1;
    this.last = isTime ? (this.times.at(-1) ?? 0) + 1 : events.length;
    this.leastSpan = isTime ? 20 : 3;

    for (const it of operations) {
      it.from = isTime ? it.start : rank(indexes, it.call) - 1;
      it.to = it.isOpen ? this.last : isTime ? it.end : rank(indexes, it.ret) - 1;
    }
  }

  position(time) {
    if (this.isTime) return time;
    const next = rank(this.times, time);
    if (next === 0 || next === this.times.length) return next - 0.5;
    return next - 1 + (time - this.times[next - 1]) / (this.times[next] - this.times[next - 1]);
  }

  time(position) {
    if (this.isTime) return position;
    const inside = Math.max(0, Math.min(position, this.times.length - 1));
    const before = this.times[Math.floor(inside)] ?? 0;
    return before + (inside % 1) * ((this.times[Math.ceil(inside)] ?? 0) - before);
  }
}

const seconds = (microseconds, digits) => `${(microseconds / 1e6).toFixed(digits)} s`;

function describe(it) {
  const place = [it.key && `key ${it.key}`, it.node && `at ${it.node}`].filter(Boolean);
  const when = it.isOpen
    ? `from ${seconds(it.start, 6)} (event ${it.call}), without an end`
    : `from ${seconds(it.start, 6)} to ${seconds(it.end, 6)} (events ${it.call} and ${it.ret})`;
  return [it.label, OUTCOMES[it.outcome], `client ${it.process}`, ...place, when].join(", ");
}

// Writes as much of a text as fits between two points.
function write(context, text, left, right, y) {
  const letters = Math.floor((right - left - 6) / LETTER);
  if (letters >= 3) context.fillText(text.length > letters ? `${text.slice(0, letters - 1)}…` : text, left + 3, y);
}

class HistoryView {
  constructor(section) {
    this.find = selector => section.querySelector(selector);
    this.control = name => this.find(`[name=${name}]`);
    this.find(".inert").hidden = true;
    this.find(".live").hidden = false;
    this.rows = this.find(".rows");

    this.data = JSON.parse(this.find("script").textContent);
    this.all = decode(this.data);
    this.cited = this.all.filter(it => it.isCited);
    this.control("next").hidden = this.cited.length === 0;

    const workers = [...new Set(this.all.map(it => it.worker))].sort((one, other) => one - other);
    this.rowOf = new Map(workers.map((worker, row) => [worker, row]));
    this.pitch = Math.min(ROW, MAX_HEIGHT / workers.length);

    // A counterexample on one key is read best among the other operations on that key.
    const keys = new Set(this.cited.map(it => it.key));
    if (keys.size === 1) this.control("key").value = [...keys][0];

    this.arrange();
    const culprit = this.all.find(it => it.isCulprit);
    if (culprit) this.focus(culprit);
    else if (this.data.moment !== null) this.centre(this.scale.position(this.data.moment), 60);
    else this.show(this.scale.first, Infinity);
    this.listen();
  }

  // Selects and places the operations as the controls say.
  arrange() {
    const key = this.control("key").value;
    this.selected = key === "" ? this.all : this.all.filter(it => it.key === key);
    this.scale = new Scale(this.selected, this.control("axis").value === "time");
  }

  // Does so again, and keeps the same time in view.
  rearrange() {
    const hadAny = this.selected.length > 0;
    const times = [this.left, this.left + this.span].map(position => this.scale.time(position));
    this.arrange();

    const [left, right] = times.map(time => this.scale.position(time));
    this.show(left, hadAny ? right - left : Infinity);
  }

  show(left, span) {
    const { first, last, leastSpan } = this.scale;
    this.span = Math.min(Math.max(span, leastSpan), last - first);
    this.left = Math.max(first, Math.min(left, last - this.span));
    this.frame ??= requestAnimationFrame(() => this.draw());
  }

  centre(position, span) {
    this.show(position - span / 2, span);
  }

  // Zooms so that the point at this share of the width stays where it is.
  zoom(factor, share = 0.5) {
    const span = Math.max(this.span * factor, this.scale.leastSpan);
    this.show(this.left + (this.span - span) * share, span);
  }

  focus(operation) {
    if (!this.selected.includes(operation)) {
      this.control("key").value = "";
      this.arrange();
    }

    const length = operation.to - operation.from;
    this.centre(operation.from + length / 2, Math.max(3 * length, this.scale.isTime ? 1000 : 10));
    this.focused = operation;
    this.scrollTo = this.rowOf.get(operation.worker) * this.pitch;
    this.find(".pointed code").textContent = describe(operation);
  }

  listen() {
    const { rows } = this;
    const axis = this.find(".axis");
    const share = event => (event.clientX - rows.getBoundingClientRect().left) / rows.clientWidth;
    const move = amount => this.show(this.left + amount * this.span, this.span);

    this.control("in").onclick = () => this.zoom(0.5);
    this.control("out").onclick = () => this.zoom(2);
    this.control("all").onclick = () => this.show(this.scale.first, Infinity);
    this.control("next").onclick = () => this.focus(this.cited[(this.cited.indexOf(this.focused) + 1) % this.cited.length]);
    this.control("key").oninput = this.control("axis").onchange = () => this.rearrange();
    this.control("position").oninput = ({ target }) => {
      const { first, last } = this.scale;
      this.show(first + (target.value / target.max) * (last - first - this.span), this.span);
    };

    rows.ondblclick = event => this.zoom(event.shiftKey ? 4 : 0.25, share(event));
    rows.onkeydown = event => {
      const zoomIn = () => this.zoom(0.5);
      const keys = { ArrowLeft: () => move(-0.2), ArrowRight: () => move(0.2), "+": zoomIn, "=": zoomIn, "-": () => this.zoom(2) };
      if (!keys[event.key] || event.ctrlKey || event.metaKey || event.altKey) return;
      keys[event.key]();
      event.preventDefault();
    };

    // The wheel alone keeps scrolling the page.
    rows.addEventListener("wheel", event => {
      if (event.ctrlKey || event.metaKey) this.zoom(Math.exp(Math.max(-0.7, Math.min(event.deltaY / 100, 0.7))), share(event));
      else if (event.shiftKey || Math.abs(event.deltaX) > Math.abs(event.deltaY)) move((event.deltaX || event.deltaY) / rows.clientWidth);
      else return;
      event.preventDefault();
    }, { passive: false });

    rows.onpointerdown = event => {
      this.dragged = event.target === rows ? undefined : share(event);
      this.point(this.bars, event);
    };
    rows.onpointerup = rows.onpointerleave = () => { this.dragged = undefined; };
    rows.onpointermove = event => {
      if (this.dragged === undefined) return this.point(this.bars, event);
      move(this.dragged - share(event));
      this.dragged = share(event);
    };
    axis.onpointermove = event => this.point(this.bands, event);

    const redraw = () => this.show(this.left, this.span);
    new ResizeObserver(redraw).observe(rows);
    matchMedia("(prefers-color-scheme: dark)").onchange = redraw;
  }

  // Shows the details of the box below the pointer.
  point(boxes, { offsetX: x, offsetY: y }) {
    const box = boxes?.findLast(it => x >= it.left - 2 && x <= it.right + 2 && y >= it.top && y <= it.bottom);
    if (box) this.find(".pointed code").textContent = box.operation ? describe(box.operation) : box.label;
  }

  // Clears a canvas, and gives it a pixel for each of the screen.
  context(canvas, height) {
    canvas.width = this.width * devicePixelRatio;
    canvas.height = height * devicePixelRatio;
    canvas.style.width = `${this.width}px`;
    canvas.style.height = `${height}px`;

    const context = canvas.getContext("2d");
    context.scale(devicePixelRatio, devicePixelRatio);
    context.font = FONT;
    return context;
  }

  x(position) {
    return Math.max(-2, Math.min((position - this.left) / this.span * this.width, this.width + 2));
  }

  draw() {
    this.frame = undefined;
    this.width = this.rows.clientWidth;
    this.ink = getComputedStyle(this.rows).color;

    const height = Math.ceil(this.rowOf.size * this.pitch);
    const head = this.context(this.find(".axis"), AXIS + FAULT_LINE * (this.data.faults.length ? FAULT_LINES : 0));
    const body = this.context(this.find(".rows canvas"), height);
    this.drawFaults(head, body, height);
    const count = this.drawOperations(body);
    this.drawTimes(head, body, height);

    if (this.scrollTo !== undefined) this.rows.scrollTop = this.scrollTo - this.rows.clientHeight / 2;
    this.scrollTo = undefined;

    const { first, last } = this.scale;
    const slider = this.control("position");
    slider.value = slider.max * ((this.left - first) / (last - first - this.span) || 0);

    const [from, to] = [this.left, this.left + this.span].map(position => seconds(this.scale.time(position), 6));
    this.find(".shown").textContent = this.selected.length === 0
      ? "No operation has that key."
      : `${count} of ${this.all.length} operations are in view, from ${from} to ${to}.`;
  }

  drawFaults(head, body, height) {
    const ends = Array(FAULT_LINES).fill(-Infinity);
    const extent = it => [it.start, it.end ?? Infinity].map(time => this.x(this.scale.position(time)));
    const shown = this.data.faults.map(it => ({ ...it, extent: extent(it) })).reverse()
      .filter(({ extent: [left, right] }) => right >= 0 && left <= this.width);

    // Each takes the line that has been free for the longest, so that its label has room.
    this.bands = shown.map(({ extent: [left, right], colour, label }) => {
      const line = ends.indexOf(Math.min(...ends));
      ends[line] = right;
      const top = AXIS + line * FAULT_LINE;
      return { left, right: Math.max(right, left + 2), top, bottom: top + FAULT_LINE, colour, label };
    });

    this.bands.forEach(({ left, right, top, colour, label }, at) => {
      head.fillStyle = `${colour}55`;
      head.fillRect(left, top, right - left, FAULT_LINE - 1);
      body.fillStyle = `${colour}20`;
      body.fillRect(left, 0, right - left, height);

      const next = this.bands.slice(at + 1, at + 20).find(other => other.top === top);
      head.fillStyle = this.ink;
      write(head, label, Math.max(left, 0), next?.left ?? this.width, top + 12);
    });
  }

  // Returns the number of operations in view.
  drawOperations(context) {
    const visible = this.selected.filter(it => it.to >= this.left && it.from <= this.left + this.span);
    const height = Math.max(1, this.pitch - 4);
    const covered = new Map();
    this.bars = [];

    // Those of the counterexample come last, so that nothing hides them.
    for (const operation of [...visible.filter(it => !it.isCited), ...visible.filter(it => it.isCited)]) {
      const left = this.x(operation.from);
      const right = Math.max(this.x(operation.to), left + (operation.isCited ? 4 : 1));

      // Operations with one outcome that fall on the same pixel are drawn once.
      const lane = operation.worker * OUTCOMES.length + operation.outcome;
      if (!operation.isCited && Math.floor(right) <= covered.get(lane)) continue;
      covered.set(lane, Math.floor(right));

      const top = this.rowOf.get(operation.worker) * this.pitch + (this.pitch - height) / 2;
      const colour = operation.isCulprit ? RED : COLOURS[operation.outcome];
      const isWide = right - left > 6;
      context.fillStyle = isWide ? `${colour}44` : colour;
      context.fillRect(left, top, right - left, height);
      this.bars.push({ left, right, top, bottom: top + height, operation });
      if (!isWide) continue;

      context.strokeStyle = colour;
      context.lineWidth = operation === this.focused ? 4 : operation.isCited ? 2.5 : 1;
      context.strokeRect(left, top, right - left, height);
      context.fillStyle = this.ink;
      const text = operation.node ? `${operation.label} (${operation.node})` : operation.label;
      const fits = text.length * LETTER + 6 <= right - Math.max(left, 0);
      if (height >= 12) write(context, fits ? text : operation.label, Math.max(left, 0), right, top + height / 2 + 4);
    }
    return visible.length;
  }

  drawTimes(head, body, height) {
    const length = this.scale.time(this.left + this.span) - this.scale.time(this.left);
    const digits = Math.max(1, Math.min(8 - Math.floor(Math.log10(length + 1)), 6));

    head.fillStyle = body.fillStyle = this.ink;
    for (let x = 0; x + 90 < this.width; x += 140) {
      head.fillRect(x, 4, 1, AXIS - 6);
      head.fillText(seconds(this.scale.time(this.left + x / this.width * this.span), digits), x + 4, 14);
    }

    if (this.data.moment === null || this.cited.length > 0) return;
    body.fillRect(this.x(this.scale.position(this.data.moment)), 0, 2, height);
  }
}

// On a narrow screen a drawing scrolls sideways, and its wrong answer is usually far to the right.
function revealWrongAnswer(drawing) {
  const wrong = drawing.querySelector(`.operation rect[stroke="${RED}"]`);
  if (!wrong) return;
  const { left, right } = wrong.getBoundingClientRect();
  const frame = drawing.getBoundingClientRect();
  drawing.scrollLeft += Math.min(right - frame.right + 16, left - frame.left - 16);
}

function unfoldOnClick(link) {
  link.onclick = () => document.querySelectorAll(`${link.hash} details.folding`).forEach(part => { part.open = true; });
}

const drawings = new ResizeObserver(entries => entries.forEach(entry => revealWrongAnswer(entry.target)));
document.querySelectorAll(".fitted").forEach(drawing => drawings.observe(drawing));
document.querySelectorAll("nav.parts a").forEach(unfoldOnClick);
document.querySelectorAll("#copy").forEach(offerCopy);
document.querySelectorAll("#history").forEach(section => new HistoryView(section));
