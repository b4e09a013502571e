package main

import (
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/load"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
)

// Sizes of the scenarios that resemble a fleet and its backend.
const (
	devices       = 1000
	groupMembers  = 5
	backendWindow = 100
	largePayload  = 4 << 10
)

func deviceScenarios() []scenario {
	oneAtATime := fmt.Sprintf(
		"%s publishers each wait for the PUBACK of a message before they send the next. Clients write each packet separately. ",
		count(devices))
	all := []scenario{
		{
			name: "devices", title: "1,000 pairs, QoS 1", run: devicesRun(devicePairs),
			about: oneAtATime + "Each publisher has its own topic and subscriber.",
		},
		{
			name: "devices-group", title: "1,000 publishers to a group of 5, QoS 1", shared: true, run: devicesRun(deviceGroup),
			about: oneAtATime + fmt.Sprintf("A shared subscription with %d members receives all messages.", groupMembers),
		},
		{
			name: "devices-tls", title: "1,000 pairs over TLS, QoS 1", tls: true, run: devicesRun(devicePairs),
			about: "Like 1,000 pairs, but all connections use TLS 1.3.",
		},
		backendScenario("backend-4k", "4 KB", largePayload),
		backendScenario("backend-128", "128 bytes", payload),
	}
	for i := range all {
		all[i].unit = perSecond
	}
	return all
}

func devicePairs() ([]load.Publisher, []load.Subscriber) { return pairs(devices) }

func deviceGroup() ([]load.Publisher, []load.Subscriber) {
	pubs, _ := pairs(devices)
	return pubs, []load.Subscriber{{Filters: []string{"$share/backend/bench/+/state"}, Streams: devices, Members: groupMembers}}
}

func devicesRun(clients func() ([]load.Publisher, []load.Subscriber)) func(*bench, *peer.Process) (*outcome, error) {
	return func(b *bench, p *peer.Process) (*outcome, error) {
		s := load.Spec{QoS: 1, Window: 1, Credit: credit1, Unbatched: true}
		s.Publishers, s.Subscribers = clients()
		return b.run(p, s)
	}
}

func backendScenario(name, size string, bytes int) scenario {
	s := scenario{
		name: name, title: fmt.Sprintf("4 to 4, %s, %d in flight, QoS 1", size, backendWindow),
		about: fmt.Sprintf("4 publishers each have their own topic and subscriber, and at most %d unacknowledged messages of %s.",
			backendWindow, size),
		run: func(b *bench, p *peer.Process) (*outcome, error) {
			pubs, subs := pairs(4)
			return b.run(p, load.Spec{QoS: 1, Payload: bytes, Publishers: pubs, Subscribers: subs, Window: backendWindow, Credit: credit1})
		},
	}
	if bytes == largePayload {
		s.stores = bytes
	}
	return s
}
