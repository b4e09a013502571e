// Connects a fleet with the defaults of MQTT.js, which never retries after a refusal. Every other
// device has a will and a persistent session. Prints how many are connected, and were refused.
const mqtt = require("mqtt");

const [address, count, prefix] = process.argv.slice(2);
const clients = [];
const refused = new Set();
for (let i = 0; i < count; i++) {
  const options = { clientId: `${prefix}-${i}`, username: `user-${i}`, password: "s3cret" };
  if (i % 2) {
    options.clean = false;
    options.will = { topic: `${prefix}/${i}`, payload: "offline", qos: 1 };
  }
  const client = mqtt.connect(`mqtt://${address}`, options);
  client.on("error", (error) => typeof error.code === "number" && refused.add(i));
  clients.push(client);
}
setInterval(() => console.log(clients.filter((c) => c.connected).length, refused.size), 200);
