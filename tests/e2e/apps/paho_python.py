"""An app on Paho for Python, whose network loop reconnects. See ../matrix_app_test.go."""

import os
import sys

import paho.mqtt.client as mqtt
from paho.mqtt.enums import CallbackAPIVersion
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties
from paho.mqtt.reasoncodes import ReasonCode

STATUS_TOPIC = os.environ["STATUS_TOPIC"]
QOS = int(os.environ["QOS"])


def on_connect(
    client: mqtt.Client,
    userdata: None,
    flags: mqtt.ConnectFlags,
    reason: ReasonCode,
    properties: Properties | None,
) -> None:
    if reason.is_failure:
        print("error", reason)
        return
    print("connected")
    client.publish(STATUS_TOPIC, "online", qos=1, retain=True)
    for topic_filter in os.environ["FILTERS"].split(","):
        client.subscribe(topic_filter, QOS)


def on_publish(
    client: mqtt.Client, userdata: None, mid: int, reason: ReasonCode, properties: Properties
) -> None:
    if reason.is_failure:
        print("refused")


def on_message(client: mqtt.Client, userdata: None, message: mqtt.MQTTMessage) -> None:
    print("message", message.payload.decode(errors="replace"))


def connect() -> mqtt.Client:
    is_v5, persistent = os.environ["VERSION"] == "5", bool(os.environ["PERSISTENT"])
    client = mqtt.Client(
        CallbackAPIVersion.VERSION2,
        client_id=os.environ["CLIENT_ID"],
        clean_session=None if is_v5 else not persistent,
        protocol=mqtt.MQTTv5 if is_v5 else mqtt.MQTTv311,
    )
    client.on_connect = on_connect
    client.on_publish = on_publish
    client.on_message = on_message
    client.username_pw_set("app", "secret")
    client.will_set(STATUS_TOPIC, "offline", qos=1, retain=True)

    port = int(os.environ["PORT"])
    if is_v5 and persistent:
        properties = Properties(PacketTypes.CONNECT)  # type: ignore[no-untyped-call]
        properties.SessionExpiryInterval = 3600
        client.connect("127.0.0.1", port, clean_start=False, properties=properties)
    else:
        client.connect("127.0.0.1", port)
    return client


def main() -> None:
    client = connect()
    client.loop_start()
    for line in sys.stdin:
        verb, topic, *rest = line.split()
        if verb == "publish":
            client.publish(topic, rest[1], qos=int(rest[0]))
        else:
            client.subscribe(topic, QOS)


main()
