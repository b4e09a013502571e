package node_test

import (
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/client"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/quic"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/nodetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const smallPackets = "maxPacketSizeInByte=1024"

// pings returns a payload that looks like packets to a reader that has lost its place.
func pings(size int) string { return strings.Repeat("\xc0\x00", size/2) }

func withVersion(v mqtt.Version) mqtttest.Option { return func(p *mqtt.Connect) { p.Version = v } }

func firstAck(qos byte) mqtt.Type { return [...]mqtt.Type{1: mqtt.PUBACK, 2: mqtt.PUBREC}[qos] }

// expectSkipped sends large between two small messages, and checks the answers and their order.
func expectSkipped(t *testing.T, c *mqtttest.Client, v mqtt.Version, large *mqtt.Publish) {
	t.Helper()
	all := []*mqtt.Publish{c.Message("fleet/t", "before", large.QoS), large, c.Message("fleet/t", "after", large.QoS)}
	c.MustSend(all[0], all[1], all[2])
	for _, p := range all {
		want := mqtt.Success
		if p == large {
			want = mqtt.QuotaExceeded
		}
		if p.QoS == 0 || (p == large && v != mqtt.V5) {
			continue
		}
		if a := c.ExpectAck(firstAck(p.QoS), p.PacketID); a.Code != want {
			t.Fatalf("message %d got %v, want %v", p.PacketID, a.Code, want)
		}
	}
	c.Ping()
}

func expectEnd(t *testing.T, c *mqtttest.Client, v mqtt.Version, code mqtt.ReasonCode) {
	t.Helper()
	if v == mqtt.V5 {
		if d := mqtttest.Expect[mqtt.Disconnect](c); d.Code != code {
			t.Errorf("DISCONNECT with %v, want %v", d.Code, code)
		}
	}
	if rest := c.ReadToEnd(); len(rest) > 0 {
		t.Errorf("unexpected packets: %+v", rest)
	}
}

func TestLargePublish(t *testing.T) {
	for _, v := range []mqtt.Version{mqtt.V31, mqtt.V311, mqtt.V5} {
		for qos := range byte(3) {
			testutil.Simulate(t, fmt.Sprint(v, "/qos", qos), func(t *testing.T) {
				s := simulate(t, smallPackets)
				sub, c := s.Connect("sub"), s.Connect("camera", withVersion(v), mqtttest.Persistent)
				sub.Subscribe("#", 0)
				s.slowDown(errorfs.OpFileSyncData, time.Second) // the refusal has to wait
				for _, name := range []string{"fleet/t", strings.Repeat("t", 65535)} {
					expectSkipped(t, c, v, c.Message(name, pings(100_000), qos))
					sub.ExpectMessage("fleet/t", "before", 0)
					sub.ExpectMessage("fleet/t", "after", 0)
				}
				sub.Ping()
			})
		}
	}
}

func TestLargePublishOnEveryTransport(t *testing.T) {
	ca, dir := certtest.Root(t, "root"), t.TempDir()
	leaf, certFile, keyFile := ca.Issue("broker"), filepath.Join(dir, "crt"), filepath.Join(dir, "key")
	testutil.Must(t, os.WriteFile(certFile, []byte(certtest.PEM(leaf)), 0o600))
	testutil.Must(t, os.WriteFile(keyFile, []byte(leaf.KeyPEM()), 0o600))
	settings := []string{smallPackets}
	for name, protocol := range map[string]string{"tcp": "mqtt", "tls": "mqtt", "ws": "websocket", "quic": "quic"} {
		key := "listener." + name + "1."
		settings = append(settings, key+"port=0", key+"protocol="+protocol)
		if name == "tls" || name == "quic" {
			settings = append(settings, key+"certFile="+certFile, key+"keyFile="+keyFile)
		}
	}
	n := nodetest.Start(t, nodetest.Config(t, "", settings...), nodetest.Options{})

	addr := n.Node().AddrOf
	trust := &tls.Config{RootCAs: ca.Pool(), ServerName: "127.0.0.1"}
	open := func(o client.Options) func() (net.Conn, error) {
		return func() (net.Conn, error) { return client.Open(t.Context(), &o) }
	}
	for name, dial := range map[string]func() (net.Conn, error){
		"tcp":  open(client.Options{Addr: addr("tcp1")}),
		"tls":  open(client.Options{Addr: addr("tls1"), TLS: trust}),
		"ws":   open(client.Options{Addr: addr("ws1"), WebSocket: "/mqtt"}),
		"quic": func() (net.Conn, error) { return quic.Dial(t.Context(), addr("quic1"), "127.0.0.1", trust) },
		"pipe": n.Node().Dial,
	} {
		t.Run(name, func(t *testing.T) {
			nc, err := dial()
			testutil.Must(t, err)
			c := mqtttest.New(t, nc, mqtt.V5)
			defer c.Close()
			early := c.Message(strings.Repeat("t", 65535), pings(1<<20), 1)
			c.MustSend(mqtttest.Hello(name), early)
			mqtttest.Expect[mqtt.Connack](c)
			c.ExpectCode(mqtt.PUBACK, mqtt.QuotaExceeded)
			expectSkipped(t, c, mqtt.V5, c.Message("fleet/t", pings(1<<20), 2))
		})
	}
}

func TestLargePacketsThatDisconnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := simulate(t, smallPackets)
		large := pings(2000)
		for code, p := range map[mqtt.ReasonCode]wire.Packet{
			mqtt.PacketTooLarge:    mqtttest.Subscription(1, 0, strings.Repeat("t", 2000)),
			mqtt.TopicNameInvalid:  &mqtt.Publish{Topic: []byte("#"), Payload: []byte(large)},
			mqtt.TopicAliasInvalid: &mqtt.Publish{Topic: []byte("t"), TopicAlias: 65535, Payload: []byte(large)},
		} {
			c := s.Connect("camera")
			c.MustSend(p)
			expectEnd(t, c, mqtt.V5, code)
		}

		stranger := s.Dial(mqtt.V311)
		stranger.MustSend(stranger.Message("t", large, 1))
		expectEnd(t, stranger, mqtt.V311, 0)

		// A PUBCOMP would say that the message is stored.
		c := s.Connect("camera", mqtttest.V311)
		c.MustSend(c.Message("t", large, 2), &mqtt.Ack{Type: mqtt.PUBREL, PacketID: 1})
		expectEnd(t, c, mqtt.V311, 0)
	})
}

func TestSkippedPublishDefinesAlias(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := simulate(t, smallPackets)
		sub, c := s.Connect("sub"), s.Connect("camera")
		sub.Subscribe("#", 0)
		for _, name := range []string{"new", "replaced"} {
			c.MustSend(&mqtt.Publish{Topic: []byte(name), TopicAlias: 1, CorrelationData: []byte(pings(60_000))})
			c.MustSend(&mqtt.Publish{TopicAlias: 1, Payload: []byte(pings(2000))})
			c.MustSend(&mqtt.Publish{TopicAlias: 1, Payload: []byte("small")})
			sub.ExpectMessage(name, "small", 0)
		}
	})
}

func TestSlowSkip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := simulate(t, smallPackets)
		c := s.Connect("camera", func(p *mqtt.Connect) { p.KeepAlive = 2 })
		packet := c.Message("t", pings(1100), 1).Append(nil, mqtt.V5)
		for piece := range slices.Chunk(packet, 5) {
			c.SendBytes(piece)
			time.Sleep(time.Second)
		}
		c.ExpectCode(mqtt.PUBACK, mqtt.QuotaExceeded)

		stalled := s.Connect("stalled", func(p *mqtt.Connect) { p.KeepAlive = 0 })
		stalled.SendBytes(stalled.Message("t", pings(2<<20), 1).Append(nil, mqtt.V5)[:1<<20])
		if held := s.Node().Server().Stats().Partial; held > 64<<10 {
			t.Errorf("%d bytes are buffered", held)
		}
		time.Sleep(2 * time.Minute)
		stalled.ReadToEnd()
		if !strings.Contains(s.Log(), `reason="timed out waiting for the rest of a packet" client=stalled`) {
			t.Error("the stalled skip has not timed out")
		}
	})
}

// Either limit allows 100 KB per second. The server also reads up to 1 MB ahead.
func TestSkippedBytesAreThrottled(t *testing.T) {
	// With one of the topics, reading ahead begins at something that looks like a PINGREQ.
	for limit, name := range map[string]string{"maxPublishBytes=100KB": "t", "maxPublishRate=100": "tt"} {
		testutil.Simulate(t, limit, func(t *testing.T) {
			s := simulate(t, smallPackets, limit)
			c := s.Connect("camera", func(p *mqtt.Connect) { p.KeepAlive = 2 })
			sent := make(chan error, 1)
			go func() { sent <- c.Conn.Send(c.Message(name, pings(3<<20), 1), c.Message("t", "after", 1)) }()
			time.Sleep(5 * time.Second)
			if read := s.Node().Server().Stats().BytesIn; read < 500<<10 || read > 1700<<10 {
				t.Errorf("%d bytes were read", read)
			}
			time.Sleep(25 * time.Second)
			testutil.Must(t, <-sent)
			c.ExpectCode(mqtt.PUBACK, mqtt.QuotaExceeded)
			c.ExpectCode(mqtt.PUBACK, mqtt.Success)
			c.Ping()
		})
	}
}

func TestSkipIsReported(t *testing.T) {
	for key, settings := range map[string][]string{
		"maxPacketSizeInByte": {smallPackets},
		"memoryLimit":         {"maxPacketSizeInByte=100MB", "memoryLimit=64MB"},
	} {
		testutil.Simulate(t, key, func(t *testing.T) {
			s := simulate(t, settings...)
			c := s.Connect("camera", mqtttest.V311, func(p *mqtt.Connect) { p.KeepAlive = 0 })
			time.Sleep(time.Second) // explain shows what has happened after the CONNECT
			expectSkipped(t, c, mqtt.V311, c.Message("photo", pings(8<<20), 1))

			explanation, err := s.admin().Cluster().Explain(t.Context(), "", "camera", "")
			testutil.Must(t, err)
			problems := s.expectExportedProblems()
			i := slices.IndexFunc(problems, func(p health.Problem) bool { return p.Is(health.PublishesRefused) })
			if i < 0 {
				t.Fatalf("the problems are %+v", problems)
			}
			for _, text := range []string{s.Log(), problems[i].Text, fmt.Sprint("camera: ", explanation)} {
				lacks := func(word string) bool { return !strings.Contains(text, word) }
				if lacks("camera") || lacks("photo") || lacks(key+", and was skipped") {
					t.Errorf("the client, the topic or the key is missing: %s", text)
				}
			}
			if hint := problems[i].Hint; !strings.Contains(hint, "raise "+key) || !strings.Contains(hint, "maxPayloadSize") {
				t.Errorf("the hint lacks a remedy: %s", hint)
			}
			if n := s.Node().Metric("publishes_refused_total", "too_large"); n != 1 {
				t.Errorf("%d refusals were counted", n)
			}
			if want := "topic=photo size=8388622"; !strings.Contains(s.Log(), want) {
				t.Errorf("the log lacks %q", want)
			}

			time.Sleep(2 * time.Minute)
			if slices.ContainsFunc(s.expectExportedProblems(), func(p health.Problem) bool { return p.Is(health.PublishesRefused) }) {
				t.Error("the problem has not ended")
			}
		})
	}
}

// These messages are within maxPacketSizeInByte.
func TestUnstorablePublish(t *testing.T) {
	for _, v := range []mqtt.Version{mqtt.V311, mqtt.V5} {
		testutil.Simulate(t, v.String(), func(t *testing.T) {
			cluster, settings := startUnevenCluster(t), []string{"maxPacketSizeInByte=8MB", "maxDelayedBytes=1KB", "memoryLimit=1GB"}
			c := cluster.start(0, settings...).Connect("camera", withVersion(v), mqtttest.Persistent)
			for qos := byte(1); qos <= 2; qos++ {
				plain, retained := c.Message("fleet/t", pings(5<<20), qos), c.Message("fleet/t", pings(5<<20), qos)
				retained.Retain = true
				for _, p := range []*mqtt.Publish{plain, retained, c.Message("$delayed/1/fleet/t", pings(2000), qos)} {
					expectSkipped(t, c, v, p)
					expectSkipped(t, c, v, p) // a resend is not taken for a duplicate
				}
			}
		})
	}
}

// MQTT 3 has no answer for a skipped message, so only a close ends the client's wait.
func TestSkipEndsMQTT3Connection(t *testing.T) {
	const grace = 5 * time.Second
	for name, c := range map[string]struct {
		version mqtt.Version
		topic   string
		size    int
		qos     byte
		closes  bool
	}{
		"QoS 1":      {mqtt.V311, "t", 20_000, 1, true},
		"QoS 2":      {mqtt.V31, "t", 20_000, 2, true},
		"unstorable": {mqtt.V311, "$delayed/1/t", 2000, 1, true},
		"QoS 0":      {mqtt.V311, "t", 20_000, 0, false},
		"MQTT 5":     {mqtt.V5, "t", 20_000, 1, false},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			s := simulate(t, "maxPacketSizeInByte=10KB", "delayedPublish=true", "maxDelayedBytes=1KB")
			camera := s.Connect("camera", withVersion(c.version))
			expectSkipped(t, camera, c.version, camera.Message(c.topic, pings(c.size), c.qos))
			time.Sleep(grace - time.Second) // a second message does not postpone the end
			expectSkipped(t, camera, c.version, camera.Message(c.topic, pings(c.size), c.qos))
			time.Sleep(2 * time.Second)
			if c.closes {
				expectEnd(t, camera, c.version, 0)
			} else {
				camera.Ping()
			}
			if got := strings.Contains(s.Log(), "maxPayloadSize"); got != c.closes {
				t.Errorf("the log names maxPayloadSize: %t\n%s", got, s.Log())
			}
		})
	}

	testutil.Simulate(t, "slow upload", func(t *testing.T) {
		c := simulate(t, smallPackets).Connect("camera", mqtttest.V311)
		c.MustSend(c.Message("t", pings(2000), 1))
		for piece := range slices.Chunk(c.Message("t", pings(2000), 1).Append(nil, mqtt.V311), 300) {
			time.Sleep(time.Second)
			c.SendBytes(piece)
		}
		c.Publish("t", "after", 1)
		time.Sleep(grace)
		expectEnd(t, c, mqtt.V311, 0)
	})
}

// This is the remedy that the hint names for a client that resends its message forever.
func TestMaxPayloadSizeAppliesAbovePacketLimit(t *testing.T) {
	for _, limits := range [][]string{{smallPackets}, {"maxPacketSizeInByte=100MB", "memoryLimit=64MB"}} {
		testutil.Simulate(t, limits[0], func(t *testing.T) {
			s := simulate(t, append(limits, "maxPayloadSize=1000")...)
			sub, c := s.Connect("sub"), s.Connect("camera", mqtttest.V311, mqtttest.Persistent)
			sub.Subscribe("#", 0)
			c.Publish("t", pings(8<<20), 1)
			c.Publish("t", pings(8<<20), 2)
			time.Sleep(time.Minute)
			c.Publish("t", "small", 1)
			sub.ExpectMessage("t", "small", 0)
			if n := s.Node().Metric("publishes_refused_total", "too_large"); n != 2 {
				t.Errorf("%d refusals were counted", n)
			}
		})
	}
}

func TestMosquittoPacketLimitDisconnects(t *testing.T) {
	start := func(t *testing.T, limit config.Setting, set ...string) *mqtttest.Client {
		set = append(set, "memoryLimit=64MB", "mqttPort=0", "mqttWsPort=off", "consolePort=off", "exporterPort=off")
		limit.Key = "maxPacketSizeInByte"
		cfg, _, err := node.LoadConfig(config.Options{DataDir: t.TempDir(), Base: []config.Setting{limit}, Set: set})
		testutil.Must(t, err)
		return nodetest.Start(t, cfg, nodetest.Options{}).Connect("camera")
	}
	explicit := config.Setting{Value: "1024", From: "mosquitto.conf:1"}
	testutil.Simulate(t, "explicit", func(t *testing.T) {
		c := start(t, explicit)
		c.MustSend(c.Message("t", pings(2000), 1))
		expectEnd(t, c, mqtt.V5, mqtt.PacketTooLarge)
	})
	testutil.Simulate(t, "overridden", func(t *testing.T) {
		c := start(t, explicit, smallPackets)
		expectSkipped(t, c, mqtt.V5, c.Message("t", pings(2000), 1))
	})
	testutil.Simulate(t, "within the directive, but too large for the memory", func(t *testing.T) {
		c := start(t, config.Setting{Value: "100MB", From: explicit.From})
		expectSkipped(t, c, mqtt.V5, c.Message("t", pings(8<<20), 1))
	})
}
