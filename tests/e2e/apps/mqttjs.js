// An app on MQTT.js, which reconnects by default. See ../matrix_app_test.go.
'use strict'

const mqtt = require('mqtt')
const readline = require('node:readline')

const { PORT, VERSION, CLIENT_ID, PERSISTENT, STATUS_TOPIC, FILTERS, QOS } = process.env

const options = {
  protocolVersion: Number(VERSION),
  clientId: CLIENT_ID,
  username: 'app',
  password: 'secret',
  will: { topic: STATUS_TOPIC, payload: 'offline', qos: 1, retain: true }
}
if (PERSISTENT) options.clean = false
if (PERSISTENT && VERSION === '5') options.properties = { sessionExpiryInterval: 3600 }
const client = mqtt.connect(`mqtt://127.0.0.1:${PORT}`, options)

function report (err) {
  if (err) console.log('error', err.message)
}

function publish (topic, qos, payload, retain) {
  client.publish(topic, payload, { qos, retain }, (err) => {
    if (err instanceof mqtt.ErrorWithReasonCode) console.log('refused')
    report(err)
  })
}

function subscribe (filter) {
  client.subscribe(filter, { qos: Number(QOS) }, report)
}

client.on('error', report)
client.on('message', (_topic, payload) => console.log(`message ${payload}`))
client.on('connect', () => {
  console.log('connected')
  publish(STATUS_TOPIC, 1, 'online', true)
  FILTERS.split(',').forEach(subscribe)
})

readline.createInterface({ input: process.stdin })
  .on('line', (line) => {
    const [verb, topic, qos, payload] = line.split(' ')
    if (verb === 'publish') publish(topic, Number(qos), payload, false)
    else subscribe(topic)
  })
  .on('close', () => process.exit(0))
