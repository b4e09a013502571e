// A minimal MQTT 3.1.1 client. It connects to this node through the WebSocket at /mqtt, and
// behaves like any device.
"use strict";

const maxRows = 200; // messages shown on the page
const keepAlive = 30; // seconds
const encoder = new TextEncoder();
const decoder = new TextDecoder();
const state = document.getElementById("try-state");
const rows = document.getElementById("try-messages");
const [login, subscribing, publishing] = ["try-connect", "try-subscribe", "try-publish"].map((id) => document.getElementById(id));

// Packet types.
const CONNECT = 1, CONNACK = 2, PUBLISH = 3, PUBACK = 4, PUBREC = 5, PUBREL = 6, PUBCOMP = 7, SUBSCRIBE = 8, SUBACK = 9, PINGREQ = 12;
const refusals = { 1: "unsupported protocol version", 2: "client ID rejected", 3: "server unavailable", 4: "wrong user name or password", 5: "not authorized" };

let socket = null;
let received = new Uint8Array(0);
let lastID = 0;

function number(n) { return [n >> 8, n & 255]; }

function string(s) {
  const bytes = encoder.encode(s);
  return [...number(bytes.length), ...bytes];
}

function nextID() {
  lastID = (lastID % 65535) + 1;
  return number(lastID);
}

function send(type, flags, body) {
  const head = [(type << 4) | flags];
  let left = body.length;
  do {
    head.push((left % 128) | (left > 127 ? 128 : 0));
    left = Math.floor(left / 128);
  } while (left > 0);
  socket.send(new Uint8Array([...head, ...body]));
}

function setStatus(text) { state.textContent = text; }

function show(...cells) {
  const row = document.createElement("tr");
  for (const text of cells) {
    const cell = document.createElement("td");
    cell.textContent = text; // never interpret client data as HTML
    row.append(cell);
  }
  row.lastChild.className = "n";
  rows.prepend(row);
  while (rows.children.length > maxRows) rows.lastChild.remove();
}

function enable(connected) {
  login.firstElementChild.disabled = false;
  login.querySelector("button").textContent = connected ? "Disconnect" : "Connect";
  for (const form of [subscribing, publishing]) form.firstElementChild.disabled = !connected;
}

// handlePacket processes one incoming packet.
function handlePacket(type, flags, body) {
  const id = body.subarray(0, 2);
  switch (type) {
    case CONNACK:
      if (body[1] !== 0) return setStatus(`refused: ${refusals[body[1]] ?? body[1]}`);
      enable(true);
      return setStatus("connected");
    case SUBACK:
      return setStatus(body[2] === 0x80 ? "subscription refused" : "subscribed");
    case PUBACK:
    case PUBCOMP:
      return setStatus("published and acknowledged");
    case PUBREC:
      return send(PUBREL, 2, id);
    case PUBREL:
      return send(PUBCOMP, 0, id);
    case PUBLISH: {
      const qos = (flags >> 1) & 3;
      const end = 2 + (body[0] << 8) + body[1];
      const payload = body.subarray(end + (qos > 0 ? 2 : 0));
      show(new Date().toLocaleTimeString(), decoder.decode(body.subarray(2, end)), decoder.decode(payload), qos + (flags & 1 ? ", retained" : ""));
      if (qos > 0) send(qos === 1 ? PUBACK : PUBREC, 0, body.subarray(end, end + 2));
    }
  }
}

// read buffers incoming data, and handles each complete packet.
function read(data) {
  const all = new Uint8Array(received.length + data.byteLength);
  all.set(received);
  all.set(new Uint8Array(data), received.length);
  let at = 0;
  for (;;) {
    let length = 0, digits = 0;
    do {
      if (at + 1 + digits >= all.length) {
        received = all.slice(at);
        return;
      }
      length += (all[at + 1 + digits] & 127) * 128 ** digits;
    } while (all[at + 1 + digits++] > 127);
    const body = at + 1 + digits;
    if (body + length > all.length) {
      received = all.slice(at);
      return;
    }
    handlePacket(all[at] >> 4, all[at] & 15, all.subarray(body, body + length));
    at = body + length;
  }
}

function connect(data) {
  received = new Uint8Array(0);
  socket = new WebSocket(`${location.protocol === "https:" ? "wss" : "ws"}://${location.host}/mqtt`, "mqtt");
  socket.binaryType = "arraybuffer";
  const thisSocket = socket;
  const pingTimer = setInterval(() => thisSocket.readyState === WebSocket.OPEN && send(PINGREQ, 0, []), (keepAlive * 1000) / 2);
  socket.onopen = () => {
    const [user, password] = [data.get("user"), data.get("password")];
    const flags = 2 | (user ? 128 : 0) | (user && password ? 64 : 0);
    send(CONNECT, 0, [...string("MQTT"), 4, flags, ...number(keepAlive), ...string(data.get("id")), ...(user ? string(user) : []), ...(user && password ? string(password) : [])]);
  };
  socket.onmessage = (event) => read(event.data);
  socket.onclose = () => {
    clearInterval(pingTimer);
    socket = null;
    enable(false);
    if (!state.textContent.startsWith("refused")) setStatus("not connected");
  };
  setStatus("connecting");
}

function onSubmit(form, act) {
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    act(new FormData(form));
  });
}

onSubmit(login, (data) => (socket ? socket.close() : connect(data)));
onSubmit(subscribing, (data) => send(SUBSCRIBE, 2, [...nextID(), ...string(data.get("filter")), Number(data.get("qos"))]));
onSubmit(publishing, (data) => {
  const qos = Number(data.get("qos"));
  send(PUBLISH, (qos << 1) | (data.get("retain") ? 1 : 0), [...string(data.get("topic")), ...(qos > 0 ? nextID() : []), ...encoder.encode(data.get("payload"))]);
  if (qos === 0) setStatus("published");
});
login.elements.id.value = `page-${crypto.getRandomValues(new Uint32Array(1))[0].toString(36)}`;
enable(false);
