//go:build long

package cluster

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// A node of version 0.5 is named as too old to answer, and the commands of both versions work on
// the nodes of both versions.
func TestOperateBeside05(t *testing.T) {
	released := broker.Released(t, "e3e72807")
	o := nodeOptions(rocketmqtest.Shared(t), broker.NoFailover(), "enableMetaModule=true")
	current, op := startWithConsole(t, "mqtt-0", o)
	other := startNamed(t, "mqtt-1", o)
	o.Program, o.NoRace = released, true
	old, oldOp := startWithConsole(t, "mqtt-2", o)
	broker.AwaitSettled(t, current, other, old)
	op.awaitRunning("mqtt-1")

	onOld := mqtttest.Connect(t, old.TCP, mqtttest.Hello("on-old", mqtttest.Persistent))
	for _, command := range []string{"nodes", "status", "clients list", "clients show on-old", "events", "groups", "bridges"} {
		op.await(command, 0, "too old to answer")
	}
	op.await("explain --client on-old", 0, "too old to answer")
	op.require("clients disconnect on-old --yes", 1, "too old to answer")
	onOld.Ping()

	for _, program := range []string{op.program, released} {
		op.program, oldOp.program = program, program
		runCommandsOf05(op, current)
		runCommandsOf05(oldOp, old)
		op.disconnect("on-other", mqtttest.Connect(t, other.TCP, mqtttest.Hello("on-other", mqtttest.Persistent)))
	}

	// The refusal recommends a short ban.
	op.require("bans add --for 10s client on-old --yes", 0)
	mqtttest.Expect[mqtt.Disconnect](onOld)
}

// runCommandsOf05 uses the commands that version 0.5 had on a client of the operator's own node.
func runCommandsOf05(op operator, node *broker.Broker) {
	op.t.Logf("%s asks %s", op.program, op.console)
	pump := connectStuck(op.t, node, "pump-7", "beside05/valve")
	for _, format := range []string{"", " --json"} {
		for _, command := range []string{"nodes", "status", "stats", "storage", "groups", "bridges", "events", "bans"} {
			op.require(command+format, 0)
		}
		op.await("clients list"+format, 0, "pump-7", "on-old")
		for _, command := range []string{"clients show pump-7", "clients list --sort lag", "sessions list", "top --once"} {
			op.require(command+format, 0, "pump-7")
		}
		op.require("explain --client pump-7"+format, 1, stuckCause)
	}
	op.require("trace start --client pump-7 --for 1m", 0)
	op.require("log-level debug --for 1m", 0)
	op.disconnect("pump-7", pump)
	op.await("sessions delete pump-7 --yes", 0)
}
