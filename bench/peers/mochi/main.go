// Command mochi runs mochi-mqtt as a broker process for comparison. It keeps everything in memory,
// so acknowledged messages do not survive the process.
package main

import (
	"crypto/tls"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/hooks/auth"
	"github.com/mochi-mqtt/server/v2/listeners"
)

func main() {
	addr := flag.String("addr", "127.0.0.1:1883", "address to listen on")
	cert, key := flag.String("cert", "", "certificate file; enables TLS"), flag.String("key", "", "private key file")
	flag.Parse()
	if err := serve(*addr, *cert, *key); err != nil {
		fmt.Fprintln(os.Stderr, "mochi:", err)
		os.Exit(1)
	}
}

// serve runs the broker until SIGTERM. It raises two limits, because with the defaults mochi drops
// the messages that the offline scenario queues.
func serve(addr, cert, key string) error {
	limits := mqtt.NewDefaultServerCapabilities()
	limits.MaximumInflight = 65535
	limits.MaximumClientWritesPending = 65536
	s := mqtt.New(&mqtt.Options{
		Capabilities: limits,
		Logger:       slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError})),
	})
	if err := s.AddHook(new(auth.AllowHook), nil); err != nil {
		return fmt.Errorf("add allow-all hook: %w", err)
	}
	listener := listeners.Config{ID: "tcp", Address: addr}
	if cert != "" {
		pair, err := tls.LoadX509KeyPair(cert, key)
		if err != nil {
			return err
		}
		listener.TLSConfig = &tls.Config{Certificates: []tls.Certificate{pair}}
	}
	if err := s.AddListener(listeners.NewTCP(listener)); err != nil {
		return fmt.Errorf("listen on %s: %w", addr, err)
	}
	if err := s.Serve(); err != nil {
		return fmt.Errorf("serve on %s: %w", addr, err)
	}
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM, os.Interrupt)
	<-stop
	return s.Close()
}
