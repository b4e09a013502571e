// Drives Node-RED for the end-to-end tests, using the protocol of paho_driver.py. Each client ID
// has its own flow, which stays deployed across connections. The editor and HTTP are disabled. The
// argument is a directory for Node-RED's files.
'use strict'

const RED = require('node-red')
const { once } = require('node:events')
const readline = require('node:readline')

const listeners = new Map() // names of the test's clients by client ID
let deployed = Promise.resolve() // resolves once the most recently added flow is running
const emit = (line) => process.stdout.write(JSON.stringify(line) + '\n')

const settings = {
  userDir: process.argv[2],
  flowFile: 'flows.json',
  credentialSecret: false,
  httpAdminRoot: false,
  httpNodeRoot: false,
  telemetry: { enabled: false, updateNotification: false },
  externalModules: { palette: { allowInstall: false }, modules: { allowInstall: false } },
  mqttReconnectTime: 100,
  logging: { stderr: { level: 'warn', handler: () => (entry) => console.error(entry.msg) } },
  functionGlobalContext: {
    received: (clientId, msg) => emit({
      event: 'message',
      c: listeners.get(clientId),
      topic: msg.topic,
      payload: msg.payload.toString('base64'),
      qos: msg.qos,
      retain: msg.retain
    }),
    done: (msg) => msg.re && emit({ re: msg.re, codes: [0] }),
    failed: (msg) => msg.re && emit({ re: msg.re, error: msg.error.message })
  }
}

// flow returns a flow as the editor would save it: an "mqtt in" and an "mqtt out" node that share a
// connection, and the nodes that report their messages, completions and errors.
function flow (clientId) {
  const id = (node) => `${clientId}-${node}`
  const call = (name, more) => ({ id: id(name), type: 'function', func: `global.get('${name}')(${more}msg)`, wires: [[]] })
  return {
    label: clientId,
    configs: [{ id: id('broker'), type: 'mqtt-broker', autoConnect: false }],
    nodes: [
      { id: id('in'), type: 'mqtt in', broker: id('broker'), inputs: 1, datatype: 'buffer', wires: [[id('received')]] },
      { id: id('out'), type: 'mqtt out', broker: id('broker'), wires: [] },
      { id: id('completed'), type: 'complete', scope: [id('in'), id('out')], wires: [[id('done')]] },
      { id: id('caught'), type: 'catch', scope: [id('in'), id('out')], wires: [[id('failed')]] },
      call('received', `'${clientId}', `),
      call('done', ''),
      call('failed', '')
    ]
  }
}

// connection returns the broker settings for the "connect" action of the "mqtt in" node. The new
// connection replaces any existing one.
function connection (cmd) {
  return {
    force: true,
    broker: cmd.host,
    port: cmd.port,
    clientid: cmd.clientId,
    protocolVersion: cmd.version,
    cleansession: cmd.clean,
    sessionExpiry: cmd.expiry,
    will: cmd.will && {
      topic: cmd.will.topic,
      payload: Buffer.from(cmd.will.payload, 'base64'),
      qos: cmd.will.qos,
      retain: cmd.will.retain,
      properties: { delay: cmd.willDelay }
    }
  }
}

// Client sends commands to the nodes of a flow. Connections with the same client ID share a flow.
class Client {
  constructor (clientId) {
    this.id = clientId
  }

  node (name) {
    return RED.nodes.getNode(`${this.id}-${name}`)
  }

  async connect (cmd) {
    listeners.set(this.id, cmd.c)
    // Deploy one flow at a time, because addFlow returns before the nodes are running.
    deployed = deployed.then(() => this.deploy())
    await deployed
    this.node('in').receive({ action: 'connect', broker: connection(cmd), re: cmd.id })
  }

  async deploy () {
    if (this.node('in')) return
    await RED.runtime.flows.addFlow({ flow: flow(this.id) })
    while (!this.node('in')) await once(RED.events, 'flows:started')
  }

  // The "mqtt in" node completes before the broker responds, so this waits for the SUBACK itself.
  subscribe (cmd) {
    const mqtt = this.node('broker').client
    mqtt.on('packetreceive', function answered (packet) {
      if (packet.cmd !== 'suback') return
      mqtt.off('packetreceive', answered)
      emit({ re: cmd.id, codes: packet.granted })
    })
    this.node('in').receive({ action: 'subscribe', topic: { topic: cmd.filter, qos: cmd.qos, rap: false } })
  }

  publish (cmd) {
    this.node('out').receive({
      topic: cmd.topic, payload: Buffer.from(cmd.payload, 'base64'), qos: cmd.qos, retain: cmd.retain, re: cmd.id
    })
  }

  disconnect (cmd) {
    this.node('in').receive({ action: 'disconnect', re: cmd.id })
  }

  // Closes the socket without a DISCONNECT, and prevents the flow from reconnecting.
  drop (cmd) {
    const { stream } = this.node('broker').client
    stream.once('close', () => this.disconnect(cmd))
    stream.destroy()
  }
}

async function main () {
  RED.init(settings)
  await RED.start()
  await RED.runtime.flows.setFlows({ flows: { flows: [] } })
  const clients = new Map() // by the name of the test's client
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const cmd = JSON.parse(line)
    if (cmd.op === 'connect') clients.set(cmd.c, new Client(cmd.clientId))
    Promise.resolve()
      .then(() => clients.get(cmd.c)[cmd.op](cmd))
      .catch((err) => emit({ re: cmd.id, error: String(err) }))
  }
  process.exit(0)
}

main()
