//go:build long

package limits

import (
	"crypto/tls"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/quic"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// lossyRelay makes 10.9.0.2 an alias of this machine's 10.9.0.1, behind a link that delays and
// loses IP packets. A relay on sockets could not make TCP lose any.
func lossyRelay(b *testing.B, delay time.Duration, loss float64) {
	b.Helper()
	all, err := net.Interfaces()
	if err != nil || slices.ContainsFunc(all, func(i net.Interface) bool { return i.Flags&net.FlagUp != 0 }) {
		b.Fatal("this benchmark needs a network namespace of its own: add -exec 'unshare -rn'")
	}
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	testutil.Must(b, err)
	request, err := unix.NewIfreq("lossy")
	testutil.Must(b, err)
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	testutil.Must(b, unix.IoctlIfreq(fd, unix.TUNSETIFF, request))
	tun := os.NewFile(uintptr(fd), "lossy")
	b.Cleanup(func() { _ = tun.Close() })
	const setup = "ip link set lo up && ip address add 10.9.0.1/30 dev lossy && ip link set lossy up"
	testutil.Must(b, exec.CommandContext(b.Context(), "sh", "-c", setup).Run())
	type packet struct {
		data []byte
		due  time.Time
	}
	link := make(chan packet, 10_000)
	go func() {
		defer close(link)
		for p := make([]byte, 1500); ; {
			n, err := tun.Read(p)
			if err != nil {
				return
			}
			// Swapping the addresses keeps the checksums valid.
			if p[0]>>4 == 4 && rand.Float64() >= loss {
				link <- packet{slices.Concat(p[:12], p[16:20], p[12:16], p[20:n]), time.Now().Add(delay)}
			}
		}
	}()
	go func() {
		for p := range link {
			testutil.WaitUntil(p.due)
			_, _ = tun.Write(p.data)
		}
	}()
}

// BenchmarkLossyLink reports the time until CONNACK and from PUBLISH to PUBACK, with a round trip
// of 50 ms and 5% loss in each direction. Run it with -benchtime 1x -exec 'unshare -rn'.
func BenchmarkLossyLink(b *testing.B) {
	lossyRelay(b, 25*time.Millisecond, 0.05)
	node := broker.StartSecure(b, broker.Options{NoRace: true, Set: []string{"mqttTlsBindAddress=10.9.0.1", "allowAnonymous=true"}})
	tcp, udp := "10.9.0.2:"+node.TLSPort, "10.9.0.2:"+node.QUICPort
	b.Run("TLS", func(b *testing.B) {
		measureLink(b, func() (net.Conn, error) { return tls.Dial("tcp", tcp, node.Client) })
	})
	b.Run("QUIC", func(b *testing.B) {
		measureLink(b, func() (net.Conn, error) { return quic.Dial(b.Context(), udp, "", node.Client) })
	})
}

func measureLink(b *testing.B, dial func() (net.Conn, error)) {
	b.Helper()
	var mu sync.Mutex
	times := map[string][]time.Duration{}
	exchange := func(name string, began time.Time, c *wire.Conn, p wire.Packet) (err error) {
		err = c.Send(p)
		if err == nil {
			_, err = c.Read(testutil.Timeout)
		}
		mu.Lock()
		defer mu.Unlock()
		times[name] = append(times[name], time.Since(began))
		return err
	}
	var all sync.WaitGroup
	for i := range 500 {
		all.Go(func() {
			testutil.WaitUntil(time.Now().Add(time.Duration(i) * 20 * time.Millisecond))
			began := time.Now()
			nc, err := dial()
			if err != nil {
				b.Error(err)
				return
			}
			defer nc.Close()
			c := wire.New(nc, mqtt.V5)
			err = exchange("connect", began, c, hello(mqtt.V5, ""))
			for id := uint16(1); id <= 20 && err == nil; id++ {
				err = exchange("publish", time.Now(), c, &mqtt.Publish{Topic: []byte("t"), Payload: make([]byte, 64), QoS: 1, PacketID: id})
			}
			if err != nil {
				b.Error(err)
			}
		})
	}
	all.Wait()
	for name, d := range times {
		slices.Sort(d)
		for unit, percent := range map[string]int{"-p50-ms": 50, "-p95-ms": 95, "-p99-ms": 99} {
			b.ReportMetric(float64(d[len(d)*percent/100].Milliseconds()), name+unit)
		}
	}
}
