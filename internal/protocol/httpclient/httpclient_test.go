package httpclient

import (
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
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

func TestResponseHeadersAreLimited(t *testing.T) {
	for _, isHTTP2 := range []bool{false, true} {
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			size, _ := strconv.Atoi(r.URL.RawQuery)
			w.Header().Set("X-Filler", strings.Repeat("a", size))
		}))
		server.EnableHTTP2 = isHTTP2
		server.StartTLS()
		t.Cleanup(server.Close)

		for _, transport := range []*http.Transport{NewTransport(1), NewDirectTransport(nil)} {
			transport.TLSClientConfig = &tls.Config{RootCAs: server.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs}
			client := http.Client{Transport: transport}
			for size, isAccepted := range map[int]bool{60 << 10: true, 70 << 10: false} {
				response, err := client.Get(server.URL + "?" + strconv.Itoa(size))
				if err == nil {
					_ = response.Body.Close()
				}
				if (err == nil) != isAccepted {
					t.Errorf("a header of %d bytes, HTTP/2 %v: %v", size, isHTTP2, err)
				}
			}
			transport.CloseIdleConnections()
		}
	}
}

// A transport from anywhere else would lack the limit.
func TestNoOtherTransports(t *testing.T) {
	other := regexp.MustCompile(`http\.Transport\{|new\(http\.Transport\)|http\.(DefaultClient|DefaultTransport|Get\(|Post\()`)
	root := os.DirFS("../../..")
	for _, dir := range []string{"cmd", "internal"} {
		testutil.Must(t, fs.WalkDir(root, dir, func(name string, _ fs.DirEntry, err error) error {
			isTest := strings.HasSuffix(name, "_test.go") || strings.Contains(name, "/testsupport/")
			if err != nil || isTest || !strings.HasSuffix(name, ".go") || strings.Contains(name, "/httpclient/") {
				return err
			}
			source, err := fs.ReadFile(root, name)
			if !bytes.Contains(source, []byte(`"net/http"`)) {
				return err
			}
			if found := other.Find(source); found != nil {
				t.Errorf("%s has %s; get the transport from package httpclient", name, found)
			}
			return err
		}))
	}
}
