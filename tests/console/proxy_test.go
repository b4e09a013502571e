//go:build long

package console_test

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// proxyHost is a name for 127.0.0.1 that the browser does not treat as local. It therefore sends no
// Sec-Fetch-Site and has no clipboard API, as on a real network without TLS.
const proxyHost = "console.test"

// nginxConf has the directory, the address and the location.
const nginxConf = `daemon off; master_process off; pid %[1]s/pid; error_log %[1]s/log;
events {}
http {
	access_log off;
	client_body_temp_path %[1]s/body; proxy_temp_path %[1]s/proxy;
	fastcgi_temp_path %[1]s/fastcgi; uwsgi_temp_path %[1]s/uwsgi; scgi_temp_path %[1]s/scgi;
	server { listen %[2]s; %[3]s }
}
`

// startBehindNginx starts a console with HTTPS, as init sets it up, and puts nginx in front of it
// with the configuration from the manual.
func startBehindNginx(t *testing.T) *browser {
	t.Helper()
	page, err := os.ReadFile("../../docs/operate/console.md")
	testutil.Must(t, err)
	_, rest, found := strings.Cut(string(page), "```nginx\n")
	if !found {
		t.Fatal("the manual has no configuration for nginx")
	}
	location, _, _ := strings.Cut(rest, "```")

	root, settings := certtest.Root(t, "root"), securedSettings()
	caFile, _ := root.Files()
	settings["consoleCertFile"], settings["consoleKeyFile"] = root.Issue("localhost").Files()
	br := startBrowser(t, settings)
	br.useNginx(strings.NewReplacer("127.0.0.1:9091", br.console, "/etc/rocketmqtt/ca.crt", caFile).Replace(location))
	return br
}

// useNginx starts nginx with a location for /mqtt/, and points the browser at it.
func (br *browser) useNginx(location string) {
	t := br.t
	t.Helper()
	program, err := exec.LookPath("../../.tools/nginx")
	for _, other := range []string{"nginx", "/usr/sbin/nginx"} {
		if err != nil {
			program, err = exec.LookPath(other)
		}
	}
	if err != nil {
		t.Fatalf("%v; install it with: make tools-long", err)
	}

	dir, port := t.TempDir(), porttest.Port(t)
	addr, conf := "127.0.0.1:"+port, filepath.Join(dir, "nginx.conf")
	testutil.Must(t, os.WriteFile(conf, fmt.Appendf(nil, nginxConf, dir, addr, location), 0o600))
	nginx := exec.Command(program, "-c", conf, "-e", filepath.Join(dir, "log"))
	nginx.Stderr = t.Output()
	testutil.Must(t, nginx.Start())
	t.Cleanup(func() {
		testutil.Must(t, nginx.Process.Signal(syscall.SIGTERM))
		testutil.Must(t, nginx.Wait())
	})
	testutil.Eventually(t, "nginx is listening", func() bool {
		c, err := net.Dial("tcp", addr)
		return err == nil && c.Close() == nil
	})

	br.mu.Lock()
	defer br.mu.Unlock()
	br.url = "http://" + proxyHost + ":" + port + "/mqtt"
}

func securedSettings() map[string]string {
	return map[string]string{
		"login": "users", "consolePassword": "secret", "consoleAddress": "127.0.0.1", "forwardedForTrustedIPs": "127.0.0.1",
	}
}

func startSecuredBrowser(t *testing.T) *browser {
	t.Helper()
	return startBrowser(t, securedSettings())
}

func (br *browser) logIn() {
	br.t.Helper()
	br.open("/")
	br.enter("name", "admin")
	br.enter("password", "secret\r")
}

// By default, nginx replaces the Host header.
func TestProxyChangesHost(t *testing.T) {
	br := startSecuredBrowser(t)
	br.useNginx("location /mqtt/ { proxy_pass http://" + br.console + "/; proxy_set_header X-Forwarded-Prefix /mqtt; }")
	br.logIn()
	br.waitForText("its Host header is " + br.console)
	br.waitForText("proxy_set_header Host $http_host")
}
