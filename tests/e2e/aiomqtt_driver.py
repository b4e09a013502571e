"""Drives aiomqtt clients for the end-to-end tests, using the protocol of paho_driver.py."""

import asyncio
import base64
import json
import socket
import sys

import aiomqtt
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties


def emit(**line):
    print(json.dumps(line), flush=True)


class Client:
    """Reconnects as the aiomqtt manual recommends, by entering the client's context in a loop."""

    def __init__(self, cmd):
        self.cmd = cmd
        self.connected = asyncio.get_running_loop().create_future()
        self.task = asyncio.create_task(self.run())

    def open(self):
        cmd = self.cmd
        options = {"clean_session": cmd["clean"]}
        will, will_properties = cmd.get("will"), None
        if cmd["version"] == aiomqtt.ProtocolVersion.V5:
            properties = Properties(PacketTypes.CONNECT)
            properties.SessionExpiryInterval = cmd["expiry"]
            options = {"clean_start": cmd["clean"], "properties": properties}
            will_properties = Properties(PacketTypes.WILLMESSAGE)
            will_properties.WillDelayInterval = cmd["willDelay"]
        if will:
            payload = base64.b64decode(will["payload"])
            options["will"] = aiomqtt.Will(will["topic"], payload, will["qos"], will["retain"], will_properties)
        return aiomqtt.Client(
            cmd["host"],
            cmd["port"],
            identifier=cmd["clientId"],
            protocol=aiomqtt.ProtocolVersion(cmd["version"]),
            **options,
        )

    async def run(self):
        while True:
            try:
                async with self.open() as self.client:
                    if not self.connected.done():
                        self.connected.set_result(None)
                    async for m in self.client.messages:
                        self.received(m)
            except aiomqtt.MqttError as e:
                if not self.connected.done():
                    self.connected.set_exception(e)
                if not self.cmd["reconnect"]:
                    return
                await asyncio.sleep(0.1)

    def received(self, m):
        payload = base64.b64encode(m.payload).decode()
        emit(event="message", c=self.cmd["c"], topic=m.topic.value, payload=payload, qos=m.qos, retain=bool(m.retain))

    async def subscribe(self, cmd):
        codes = await self.client.subscribe(cmd["filter"], qos=cmd["qos"])
        return getattr(codes[0], "value", codes[0])

    async def publish(self, cmd):
        await self.client.publish(cmd["topic"], base64.b64decode(cmd["payload"]), qos=cmd["qos"], retain=cmd["retain"])

    async def disconnect(self, _cmd):
        self.task.cancel()  # exits the client's context, which disconnects
        await asyncio.wait([self.task])

    async def drop(self, _cmd):
        """Closes the socket without a DISCONNECT. aiomqtt has no public method for this."""
        self.client._client.socket().shutdown(socket.SHUT_RDWR)
        await asyncio.wait([self.task])


clients = {}


async def execute(cmd):
    try:
        if cmd["op"] == "connect":
            clients[cmd["c"]] = Client(cmd)
            code = await clients[cmd["c"]].connected
        else:
            code = await getattr(clients[cmd["c"]], cmd["op"])(cmd)
        emit(re=cmd["id"], codes=[code or 0])
    except Exception as e:  # the test decides what a failed command means
        emit(re=cmd["id"], error=f"{type(e).__name__}: {e}")


async def main():
    running = set()  # holds references so that the tasks are not garbage collected
    while line := await asyncio.to_thread(sys.stdin.readline):
        task = asyncio.create_task(execute(json.loads(line)))
        running.add(task)
        task.add_done_callback(running.discard)


asyncio.run(main())
