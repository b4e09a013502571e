// An app that is a Node-RED flow, with one "mqtt in" node for each filter. See
// ../matrix_app_test.go. It also prints "input FILTER PAYLOAD" for each message of such a node. The
// argument is a directory for Node-RED's files.
'use strict'

const RED = require('node-red')
const { mqttReconnectTime } = require('node-red/settings.js')
const fs = require('node:fs')
const path = require('node:path')
const readline = require('node:readline')

const { PORT, VERSION, CLIENT_ID, PERSISTENT, STATUS_TOPIC, FILTERS, QOS } = process.env
const userDir = process.argv[2]

const connection = {
  id: 'broker',
  type: 'mqtt-broker',
  broker: '127.0.0.1',
  port: PORT,
  protocolVersion: VERSION,
  clientid: CLIENT_ID,
  cleansession: !PERSISTENT,
  sessionExpiry: PERSISTENT ? '3600' : '',
  birthTopic: STATUS_TOPIC,
  birthPayload: 'online',
  birthQos: '1',
  birthRetain: 'true',
  willTopic: STATUS_TOPIC,
  willPayload: 'offline',
  willQos: '1',
  willRetain: 'true'
}

// printing returns a node, and a function node that runs code for each of its messages.
function printing (node, code) {
  const id = `${node.id}-printer`
  return [
    { ...node, z: 'flow', wires: [[id]] },
    { id, z: 'flow', type: 'function', func: `const print = global.get('print'); ${code}`, wires: [] }
  ]
}

const input = { type: 'mqtt in', broker: 'broker', qos: QOS, datatype: 'utf8' }
const printMessage = "print('message', msg.payload)"
const flow = [
  { id: 'flow', type: 'tab' },
  connection,
  { id: 'out', z: 'flow', type: 'mqtt out', broker: 'broker', wires: [] },
  ...FILTERS.split(',').flatMap((topic, i) =>
    printing({ ...input, id: `in${i}`, topic }, `${printMessage}; print('input', '${topic}', msg.payload)`)),
  ...printing({ ...input, id: 'dynamic', inputs: 1 }, printMessage),
  ...printing({ id: 'caught', type: 'catch' },
    "if (msg.error.message.includes('Publish error')) print('refused'); print('error', msg.error.message)")
]

async function main () {
  fs.writeFileSync(path.join(userDir, 'flows.json'), JSON.stringify(flow))
  fs.writeFileSync(path.join(userDir, 'flows_cred.json'), JSON.stringify({ broker: { user: 'app', password: 'secret' } }))
  RED.init({
    userDir,
    mqttReconnectTime,
    flowFile: 'flows.json',
    credentialSecret: false,
    httpAdminRoot: false,
    httpNodeRoot: false,
    telemetry: { enabled: false, updateNotification: false },
    externalModules: { palette: { allowInstall: false }, modules: { allowInstall: false } },
    nodesIncludes: ['10-mqtt.js', '10-function.js', '25-catch.js'], // for a quick start
    functionGlobalContext: { print: console.log },
    logging: { test: { level: 'info', handler: () => printLogEntry } }
  })
  const started = new Promise((resolve) => RED.events.once('flows:started', resolve))
  await RED.start()
  await started

  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [verb, topic, qos, payload] = line.split(' ')
    if (verb === 'publish') RED.nodes.getNode('out').receive({ topic, payload, qos: Number(qos) })
    else RED.nodes.getNode('dynamic').receive({ action: 'subscribe', topic: { topic, qos: Number(QOS) } })
  }
  process.exit(0)
}

function printLogEntry ({ type, level, msg }) {
  if (type === 'mqtt-broker' && msg.startsWith('Connected')) console.log('connected')
  else if (type === 'mqtt-broker' || level <= RED.log.ERROR) console.log('error', String(msg))
}

main()
