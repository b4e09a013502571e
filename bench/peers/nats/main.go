// Command nats runs nats-server with JetStream and MQTT as a broker process for comparison. With
// -sync=always, every message is synced before its PUBACK. Otherwise NATS syncs every two minutes,
// which is its default.
package main

import (
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

const startTimeout = 20 * time.Second

func main() {
	port := flag.Int("port", 1883, "MQTT port on 127.0.0.1")
	dir := flag.String("dir", "", "JetStream data directory")
	sync := flag.String("sync", "default", "sync mode: always or default")
	cert, key := flag.String("cert", "", "certificate file; enables TLS"), flag.String("key", "", "private key file")
	flag.Parse()
	if err := serve(*port, *dir, *cert, *key, *sync == "always"); err != nil {
		fmt.Fprintln(os.Stderr, "nats:", err)
		os.Exit(1)
	}
}

// serve runs the broker until SIGTERM. MaxAckPending is raised from its default of 1,024 to match
// the other brokers' windows. NATS limits the sum of this value across a session's subscriptions to
// 65,535.
func serve(port int, dir, cert, key string, always bool) error {
	listener := server.MQTTOpts{Host: "127.0.0.1", Port: port, MaxAckPending: 16000}
	if cert != "" {
		pair, err := tls.LoadX509KeyPair(cert, key)
		if err != nil {
			return err
		}
		listener.TLSConfig = &tls.Config{Certificates: []tls.Certificate{pair}}
	}
	s, err := server.NewServer(&server.Options{
		ServerName: "bench", Host: "127.0.0.1", Port: server.RANDOM_PORT,
		JetStream: true, StoreDir: dir, SyncAlways: always,
		NoSigs: true, NoLog: true,
		MQTT: listener,
	})
	if err != nil {
		return fmt.Errorf("configure: %w", err)
	}
	go s.Start()
	if !s.ReadyForConnections(startTimeout) {
		return errors.New("not ready after " + startTimeout.String())
	}
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM, os.Interrupt)
	<-stop
	s.Shutdown()
	return nil
}
