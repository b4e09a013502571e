// Encodes and decodes the MQTT 5 packets that the test client needs.

export const Type = Object.freeze({
  CONNECT: 1, CONNACK: 2, PUBLISH: 3, PUBACK: 4, PUBREC: 5, PUBREL: 6, PUBCOMP: 7,
  SUBSCRIBE: 8, SUBACK: 9, UNSUBSCRIBE: 10, UNSUBACK: 11, PINGREQ: 12, DISCONNECT: 14,
});

/** Reason codes from here on are failures. */
export const firstFailure = 0x80;

const reasonNames = {
  0x00: "Success", 0x10: "No matching subscribers", 0x11: "No subscription existed", 0x80: "Unspecified error",
  0x81: "Malformed Packet", 0x82: "Protocol Error", 0x83: "Implementation specific error", 0x84: "Unsupported Protocol Version",
  0x85: "Client Identifier not valid", 0x86: "Bad User Name or Password", 0x87: "Not authorized", 0x88: "Server unavailable",
  0x89: "Server busy", 0x8a: "Banned", 0x8b: "Server shutting down", 0x8c: "Bad authentication method", 0x8d: "Keep Alive timeout",
  0x8e: "Session taken over", 0x8f: "Topic Filter invalid", 0x90: "Topic Name invalid", 0x91: "Packet Identifier in use",
  0x92: "Packet Identifier not found", 0x93: "Receive Maximum exceeded", 0x94: "Topic Alias invalid", 0x95: "Packet too large",
  0x96: "Message rate too high", 0x97: "Quota exceeded", 0x98: "Administrative action", 0x99: "Payload format invalid",
  0x9a: "Retain not supported", 0x9b: "QoS not supported", 0x9c: "Use another server", 0x9d: "Server moved",
  0x9e: "Shared Subscriptions not supported", 0x9f: "Connection rate exceeded", 0xa0: "Maximum connect time",
  0xa1: "Subscription Identifiers not supported", 0xa2: "Wildcard Subscriptions not supported",
};

/** The name of each property that a server may send, and the method of Reader that reads it. */
const properties = {
  0x01: ["Payload Format Indicator", "byte"], 0x02: ["Message Expiry Interval", "uint32"], 0x03: ["Content Type", "string"],
  0x08: ["Response Topic", "string"], 0x09: ["Correlation Data", "binary"], 0x0b: ["Subscription Identifier", "varint"],
  0x11: ["Session Expiry Interval", "uint32"], 0x12: ["Assigned Client Identifier", "string"], 0x13: ["Server Keep Alive", "uint16"],
  0x15: ["Authentication Method", "string"], 0x16: ["Authentication Data", "binary"], 0x1a: ["Response Information", "string"],
  0x1c: ["Server Reference", "string"], 0x1f: ["Reason String", "string"], 0x21: ["Receive Maximum", "uint16"],
  0x22: ["Topic Alias Maximum", "uint16"], 0x23: ["Topic Alias", "uint16"], 0x24: ["Maximum QoS", "byte"],
  0x25: ["Retain Available", "byte"], 0x26: ["User Property", "pair"], 0x27: ["Maximum Packet Size", "uint32"],
  0x28: ["Wildcard Subscription Available", "byte"], 0x29: ["Subscription Identifier Available", "byte"],
  0x2a: ["Shared Subscription Available", "byte"],
};

/**
 * @typedef {object} Packet
 * @property {number} type
 * @property {number} code The reason code, or 0 if the packet has none.
 * @property {[string, string | number | Uint8Array][]} properties Names and values, in their original order.
 * @property {number} [id] The packet identifier.
 * @property {{topic: string, payload: Uint8Array, qos: number, retain: boolean}} [message] Only for PUBLISH.
 */

/**
 * @param {Packet} packet
 * @returns {string} The reason code and its name, as in "0x87 Not authorized".
 */
export function describeCode({ type, code }) {
  const name = type === Type.SUBACK && code <= 2 ? `Granted QoS ${code}` : (reasonNames[code] ?? "Unknown");
  return `0x${code.toString(16).toUpperCase().padStart(2, "0")} ${name}`;
}

/** @type {(n: number) => number[]} */
export const uint16 = (n) => [n >> 8, n & 255];

/** @type {(text: string) => Uint8Array} */
export const utf8 = (text) => new TextEncoder().encode(text);

/**
 * @param {string} text
 * @returns {number[]} The text with its length prefix.
 */
export function string(text) {
  const bytes = utf8(text);
  if (bytes.length > 0xffff) throw new RangeError("a name cannot be longer than 65,535 bytes");
  return [...uint16(bytes.length), ...bytes];
}

/**
 * @param {number} type
 * @param {number} flags
 * @param {number[]} body
 * @returns {Uint8Array} The whole packet.
 */
export function encode(type, flags, body) {
  const header = [(type << 4) | flags];
  let left = body.length;
  do {
    header.push((left & 127) | (left > 127 ? 128 : 0));
    left >>= 7;
  } while (left > 0);
  return new Uint8Array([...header, ...body]);
}

/** Reads the data types of MQTT. Its methods throw a RangeError at the end of the data. */
class Reader {
  /** @param {Uint8Array} bytes */
  constructor(bytes) {
    this.rest = bytes;
  }

  /** @param {number} n */
  take(n) {
    if (n > this.rest.length) throw new RangeError("the packet is incomplete");
    const taken = this.rest.subarray(0, n);
    this.rest = this.rest.subarray(n);
    return taken;
  }

  byte() { return this.take(1)[0]; }
  uint16() { return this.byte() * 0x100 + this.byte(); }
  uint32() { return this.uint16() * 0x10000 + this.uint16(); }
  binary() { return this.take(this.uint16()); }
  string() { return new TextDecoder("utf-8", { ignoreBOM: true }).decode(this.binary()); } // [MQTT-1.5.4-3]
  pair() { return `${this.string()} = ${this.string()}`; }

  varint() {
    const digit = this.byte();
    return digit < 128 ? digit : digit - 128 + 128 * this.varint();
  }

  /** @returns {Packet["properties"]} */
  properties() {
    const all = [];
    for (const reader = new Reader(this.take(this.varint())); reader.rest.length > 0; ) {
      const [name, method] = properties[reader.varint()];
      all.push([name, reader[method]()]);
    }
    return all;
  }
}

/**
 * @param {number} first The first byte of the packet.
 * @param {Reader} body
 * @returns {Packet}
 */
function decode(first, body) {
  const packet = { type: first >> 4, code: 0, properties: [] };
  if (packet.type === Type.PUBLISH) {
    const [topic, qos] = [body.string(), (first >> 1) & 3];
    if (qos > 0) packet.id = body.uint16();
    packet.properties = body.properties();
    return { ...packet, message: { topic, qos, retain: (first & 1) === 1, payload: body.rest } };
  }
  if (packet.type === Type.CONNACK) body.byte();
  if (packet.type >= Type.PUBACK && packet.type <= Type.UNSUBACK) packet.id = body.uint16();
  if (packet.type === Type.SUBACK || packet.type === Type.UNSUBACK) packet.properties = body.properties();
  if (body.rest.length > 0) packet.code = body.byte();
  if (body.rest.length > 0) packet.properties = body.properties();
  return packet;
}

/** Splits a stream into packets. A WebSocket message may hold any part of one [MQTT-6.0.0-2]. */
export class PacketStream {
  #pending = new Uint8Array(0);

  /**
   * @param {Uint8Array} data
   * @returns {Generator<Packet>} The packets that data completes.
   */
  *push(data) {
    const all = new Uint8Array(this.#pending.length + data.length);
    all.set(this.#pending);
    all.set(data, this.#pending.length);
    for (this.#pending = all; this.#pending.length > 0; ) {
      const reader = new Reader(this.#pending);
      let first, body;
      try {
        [first, body] = [reader.byte(), reader.take(reader.varint())];
      } catch {
        return; // the rest of the packet has not arrived yet
      }
      this.#pending = reader.rest;
      yield decode(first, new Reader(body));
    }
  }
}
