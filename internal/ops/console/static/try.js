// The test client. It connects to this node through the WebSocket at /mqtt, and behaves like any
// MQTT 5 device. It reports each request with the answer that the broker gave, and never assumes
// an answer that has not arrived.
import { PacketStream, Type, describeCode, encode, firstFailure, string, uint16, utf8 } from "./mqtt5.js";

/** @typedef {import("./mqtt5.js").Packet} Packet */

const maxRows = 200; // per table
const maxShownBytes = 4096;
const keepAlive = 30; // seconds
const noProperties = 0;
const [login, subscribing, publishing, state, results, messages] = ["connect", "subscribe", "publish", "state", "results", "messages"]
  .map((name) => document.getElementById(`try-${name}`));
const clock = new Intl.DateTimeFormat("en-US", { timeStyle: "long", hourCycle: "h23" });

/**
 * Makes invisible characters visible, so that one name cannot pass for another.
 * @param {string} text
 * @returns {string}
 */
function reveal(text) {
  return text.replace(/[\p{C}\p{Zl}\p{Zp}\p{Variation_Selector}]/gu,
    (c) => `\\u${c.codePointAt(0).toString(16).toUpperCase().padStart(4, "0")}`);
}

/**
 * @param {Uint8Array} bytes
 * @returns {string} The bytes as text, or in hexadecimal if they are not UTF-8.
 */
function showBytes(bytes) {
  const shown = bytes.subarray(0, maxShownBytes);
  const cut = shown.length < bytes.length;
  const mark = cut ? `… (${bytes.length.toLocaleString("en-US")} bytes)` : "";
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(shown, { stream: cut }) + mark;
  } catch {
    return `hex ${Array.from(shown, (b) => b.toString(16).padStart(2, "0")).join("")}${mark}`;
  }
}

/**
 * @param {string} tag
 * @param {string} text Always inserted as text, never as HTML.
 * @param {string} className
 * @returns {HTMLElement}
 */
function element(tag, text, className = "") {
  return Object.assign(document.createElement(tag), { textContent: text, className });
}

/**
 * @param {HTMLElement} table The body of a table.
 * @param {HTMLElement[]} cells
 */
function addRow(table, ...cells) {
  const row = document.createElement("tr");
  row.append(element("td", clock.format(new Date()), "whole faint"), ...cells);
  table.prepend(row);
  table.closest("section").hidden = false;
  while (table.children.length > maxRows) table.lastChild.remove();
}

/** @param {Packet} packet A PUBLISH. */
function showMessage({ message, properties }) {
  const payload = document.createElement("td");
  payload.append(element("pre", showBytes(message.payload).split(/\r?\n/).map(reveal).join("\n")));
  payload.firstChild.tabIndex = 0; // it can scroll
  for (const [name, value] of properties) {
    payload.append(element("small", reveal(`${name}: ${value instanceof Uint8Array ? showBytes(value) : value}`)));
  }
  const flags = `QoS ${message.qos}${message.retain ? ", retained" : ""}`;
  addRow(messages, element("td", reveal(message.topic), "name"), payload, element("td", flags, "whole"));
}

/**
 * Adds a request to the results.
 * @param {string} request
 * @returns {HTMLElement} The cell for its outcome.
 */
function showRequest(request) {
  const outcome = element("td", "Waiting for an answer", "faint");
  addRow(results, element("td", reveal(request), "name"), outcome);
  return outcome;
}

/** @type {(packet: Packet, name: string) => string | number | Uint8Array | undefined} */
const property = (packet, name) => packet.properties.find(([other]) => other === name)?.[1];

/**
 * @param {HTMLElement} cell
 * @param {"well" | "look" | "ill"} tone
 * @param {string} text
 * @param {Packet} [answer] Its reason code and reason string are shown too.
 */
function showOutcome(cell, tone, text, answer) {
  cell.className = "";
  cell.replaceChildren(element("b", text, `outcome ${tone}`));
  if (!answer) return;
  cell.append(`: ${describeCode(answer)}`);
  for (const [name, value] of answer.properties) {
    if (name === "Reason String" || name === "Server Reference") cell.append(element("small", reveal(value)));
  }
}

/** @param {"not connected" | "connecting" | "connected"} now */
function showState(now) {
  state.textContent = now;
  state.className = now === "connected" ? "state online" : "state";
  login.firstElementChild.disabled = false;
  login.querySelector("button").textContent = now === "not connected" ? "Connect" : "Disconnect";
  login.querySelector("button").classList.toggle("quiet", now !== "not connected");
  for (const form of [subscribing, publishing]) form.firstElementChild.disabled = now !== "connected";
}

/** One connection to the broker. */
class Connection {
  #socket = new WebSocket(new URL("mqtt", location.href).href.replace("http", "ws"), "mqtt");
  /** @type {Map<number, HTMLElement>} The outcomes that await an answer, by packet ID. CONNECT has 0. */
  #waiting = new Map();
  #lastID = 0;
  #pingTimer = 0;
  #explained = false; // the page already shows why the connection ends

  /**
   * @param {FormData} form
   * @param {() => void} closed
   */
  constructor(form, closed) {
    const [id, user, password] = ["id", "user", "password"].map((name) => form.get(name));
    const flags = 0x02 | (user ? 0x80 : 0) | (password ? 0x40 : 0);
    const credentials = [user, password].filter(Boolean).flatMap(string);
    const hello = [...string("MQTT"), 5, flags, ...uint16(keepAlive), noProperties, ...string(id), ...credentials];
    const stream = new PacketStream();
    this.#waiting.set(0, showRequest(`CONNECT ${id}`));
    this.#socket.binaryType = "arraybuffer";
    // A browser does not reveal why a WebSocket was refused.
    let silence = "the WebSocket was refused. A proxy must pass on the Upgrade header, and the Host header with its port.";
    this.#socket.onopen = () => {
      silence = "no reason was given. The broker's log and its events may have one.";
      this.#send(Type.CONNECT, 0, hello);
    };
    this.#socket.onmessage = (event) => {
      for (const packet of stream.push(new Uint8Array(event.data))) this.#handle(packet);
    };
    this.#socket.onclose = (event) => {
      clearInterval(this.#pingTimer);
      for (const cell of this.#waiting.values()) showOutcome(cell, "ill", "The connection ended without an answer");
      if (!this.#explained) showOutcome(showRequest("Connection"), "ill", `Closed: ${event.reason || silence}`);
      closed();
    };
  }

  /** @type {(type: number, flags: number, body: number[]) => void} */
  #send(type, flags, body) {
    if (this.#socket.readyState === WebSocket.OPEN) this.#socket.send(encode(type, flags, body));
  }

  /**
   * Shows a request that awaits an answer.
   * @param {string} request
   * @returns {number[]} Its packet ID.
   */
  #begin(request) {
    this.#lastID = (this.#lastID % 0xffff) + 1;
    this.#waiting.set(this.#lastID, showRequest(request));
    return uint16(this.#lastID);
  }

  /**
   * @param {Packet} answer
   * @param {string} success What to say unless the reason code is a failure.
   * @returns {boolean} Whether the request succeeded.
   */
  #finish(answer, success) {
    const [id, ok] = [answer.id ?? 0, answer.code < firstFailure];
    const cell = this.#waiting.get(id);
    this.#waiting.delete(id);
    if (cell) showOutcome(cell, ok ? "well" : "ill", ok ? success : "Refused", answer);
    return ok;
  }

  /** @param {Packet} packet */
  #handle(packet) {
    switch (packet.type) {
      case Type.CONNACK:
        return this.#handleConnack(packet);
      case Type.SUBACK:
        return this.#finish(packet, "Subscribed");
      case Type.UNSUBACK:
        return this.#finish(packet, packet.code === 0 ? "Unsubscribed" : "Nothing changed");
      case Type.PUBACK:
        return this.#finish(packet, "Acknowledged");
      case Type.PUBREC: // its reason code decides; PUBCOMP only releases the packet ID
        return this.#finish(packet, "Acknowledged") && this.#send(Type.PUBREL, 2, uint16(packet.id));
      case Type.PUBREL:
        return this.#send(Type.PUBCOMP, 0, uint16(packet.id));
      case Type.PUBLISH:
        showMessage(packet);
        return packet.id && this.#send(packet.message.qos === 1 ? Type.PUBACK : Type.PUBREC, 0, uint16(packet.id));
      case Type.DISCONNECT:
        this.#explained = true;
        return showOutcome(showRequest("Connection"), "ill", "Disconnected by the broker", packet);
    }
  }

  /** @param {Packet} packet */
  #handleConnack(packet) {
    const assigned = property(packet, "Assigned Client Identifier");
    this.#explained = !this.#finish(packet, assigned ? `Connected as ${assigned}` : "Connected");
    if (this.#explained) return;
    const seconds = property(packet, "Server Keep Alive") || keepAlive; // [MQTT-3.2.2-21]
    this.#pingTimer = setInterval(() => this.#send(Type.PINGREQ, 0, []), (seconds * 1000) / 2);
    showState("connected");
  }

  /** @type {(filter: string, qos: number) => void} */
  subscribe(filter, qos) {
    const name = string(filter);
    this.#send(Type.SUBSCRIBE, 2, [...this.#begin(`SUBSCRIBE ${filter}`), noProperties, ...name, qos]);
  }

  /** @param {string} filter */
  unsubscribe(filter) {
    const name = string(filter);
    this.#send(Type.UNSUBSCRIBE, 2, [...this.#begin(`UNSUBSCRIBE ${filter}`), noProperties, ...name]);
  }

  /** @type {(topic: string, payload: string, qos: number, retain: boolean) => void} */
  publish(topic, payload, qos, retain) {
    const [name, request] = [string(topic), `PUBLISH ${topic}, QoS ${qos}`];
    const id = qos > 0 ? this.#begin(request) : [];
    this.#send(Type.PUBLISH, (qos << 1) | Number(retain), [...name, ...id, noProperties, ...utf8(payload)]);
    if (qos > 0) return;
    const cell = showRequest(request);
    showOutcome(cell, "look", "Sent, but not confirmed");
    cell.append(element("small", "A broker does not answer at QoS 0, even if it refuses the message. Use QoS 1 to find out."));
  }

  close() {
    this.#explained = true;
    this.#send(Type.DISCONNECT, 0, []);
    this.#socket.close();
  }
}

/** @type {Connection | null} */
let connection = null;

/**
 * @param {HTMLFormElement} form
 * @param {(data: FormData) => void} act
 */
function onSubmit(form, act) {
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    try {
      act(new FormData(form, event.submitter));
    } catch (error) {
      showOutcome(showRequest("Request"), "ill", `Not sent: ${error.message}`);
    }
  });
}

onSubmit(login, (data) => {
  if (connection) return connection.close();
  connection = new Connection(data, () => {
    connection = null;
    showState("not connected");
  });
  showState("connecting");
});
onSubmit(subscribing, (data) => {
  if (data.has("unsubscribe")) connection.unsubscribe(data.get("filter"));
  else connection.subscribe(data.get("filter"), Number(data.get("qos")));
});
onSubmit(publishing, (data) => connection.publish(data.get("topic"), data.get("payload"), Number(data.get("qos")), data.has("retain")));
login.elements.id.value = `page-${crypto.getRandomValues(new Uint32Array(1))[0].toString(36)}`;
showState("not connected");
