package httpclient

import (
	"context"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// Requests that keep timing out on a silent HTTP/2 connection do not keep it in use.
func TestSilentConnectionIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		transport := NewTransport(1)
		transport.Proxy, transport.Protocols = nil, new(http.Protocols)
		transport.Protocols.SetUnencryptedHTTP2(true)
		var dials atomic.Int64
		transport.DialContext = func(context.Context, string, string) (net.Conn, error) {
			dials.Add(1)
			client, server := net.Pipe()
			t.Cleanup(func() { _ = server.Close() })
			go func() { _, _ = io.Copy(io.Discard, server) }()
			const emptySettingsFrame = "\x00\x00\x00\x04\x00\x00\x00\x00\x00"
			go func() { _, _ = io.WriteString(server, emptySettingsFrame) }()
			return client, nil
		}
		client := http.Client{Transport: transport, Timeout: 3 * time.Second}
		for range 5 {
			if response, err := client.Get("http://127.0.0.1/"); err == nil {
				_ = response.Body.Close()
				t.Fatal("the silent server responded")
			}
			synctest.Wait()
		}
		if n := dials.Load(); n != 2 {
			t.Errorf("%d connections were opened, want 2", n)
		}
	})
}
