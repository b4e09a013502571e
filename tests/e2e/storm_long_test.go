//go:build long

package e2e

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// After a restart, every password has to be hashed again, which takes longer than a CONNECT may
// wait. All devices still come back, although their library gives up after one refusal.
func TestMQTTJSFleetReturnsAfterRestart(t *testing.T) {
	const devices, defaultIterations = 2000, 10_000
	onStores(t, func(t *testing.T, start starter) {
		t.Setenv("GOMAXPROCS", "2") // one core hashes, on any machine
		b := start(t, broker.Options{Kind: broker.Rocketmqtt, NoRace: true, Set: []string{
			"bindAddress=127.0.0.1", "enableMetaModule=true", fleetPasswords(t, devices, defaultIterations),
		}})
		fleet := node(t, "mqttjs_fleet.js", b.TCP, strconv.Itoa(devices), "mqttjsfleet")
		out, err := fleet.StdoutPipe()
		testutil.Must(t, err)
		testutil.Must(t, fleet.Start())
		t.Cleanup(func() { _ = fleet.Wait() }) // the test's context kills it

		awaitConnected := func(want int) {
			t.Helper()
			began := time.Now()
			for connected, refused := -1, 0; connected != want; {
				_, err := fmt.Fscanln(out, &connected, &refused)
				if err != nil || refused > 0 || time.Since(began) > 3*time.Minute {
					t.Fatalf("%d devices are connected and %d were refused, want %d and 0: %v", connected, refused, want, err)
				}
			}
			t.Logf("%d devices are connected after %v", want, time.Since(began).Round(time.Second))
		}
		awaitConnected(devices)
		for _, stop := range []func(){b.Stop, b.Kill} {
			stop()
			awaitConnected(0)
			b.Start()
			awaitConnected(devices)
		}
	})
}
