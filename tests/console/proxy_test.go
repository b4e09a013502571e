//go:build long

package console_test

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// proxyHost is a name for 127.0.0.1 that the browser does not treat as local. Without TLS, it
// therefore sends no Sec-Fetch-Site and has no clipboard API, as on a real network.
const proxyHost = "console.test"

// nginxConf has the directory and the body of the server block.
const nginxConf = `daemon off; master_process off; pid %[1]s/pid; error_log %[1]s/log;
events {}
http {
	access_log off;
	client_body_temp_path %[1]s/body; proxy_temp_path %[1]s/proxy;
	fastcgi_temp_path %[1]s/fastcgi; uwsgi_temp_path %[1]s/uwsgi; scgi_temp_path %[1]s/scgi;
	server { %[2]s }
}
`

// locationFromManual returns the manual's configuration for nginx.
func locationFromManual(t *testing.T) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/operate/console.md")
	testutil.Must(t, err)
	_, rest, found := strings.Cut(string(page), "```nginx\n")
	if !found {
		t.Fatal("the manual has no configuration for nginx")
	}
	location, _, _ := strings.Cut(rest, "```")
	return location
}

// startHTTPSConsole starts a console with HTTPS, as init sets it up, and returns the manual's
// configuration for an nginx in front of it.
func startHTTPSConsole(t *testing.T) (br *browser, location string) {
	t.Helper()
	root, settings := certtest.Root(t, "root"), securedSettings()
	caFile, _ := root.Files()
	settings["consoleCertFile"], settings["consoleKeyFile"] = root.Issue("localhost").Files()
	br = startBrowser(t, settings)
	return br, strings.NewReplacer("127.0.0.1:9091", br.console, "/etc/rocketmqtt/ca.crt", caFile).Replace(locationFromManual(t))
}

func startBehindNginx(t *testing.T) *browser {
	t.Helper()
	br, location := startHTTPSConsole(t)
	br.useNginx("https", location)
	return br
}

// startBehindPlainNginx uses HTTP on both sides of the proxy.
func startBehindPlainNginx(t *testing.T) *browser {
	t.Helper()
	br := startSecuredBrowser(t)
	location := regexp.MustCompile(`(?m)^ *proxy_ssl_.*$`).ReplaceAllString(locationFromManual(t), "")
	br.useNginx("http", strings.Replace(location, "https://127.0.0.1:9091", "http://"+br.console, 1))
	return br
}

// useNginx starts nginx with a location for /mqtt/, and points the browser at it.
func (br *browser) useNginx(scheme, location string) {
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
	listen := fmt.Sprintf("listen %s;", addr)
	if scheme == "https" {
		certFile, keyFile := certtest.Root(t, "proxy").Issue(proxyHost).Files()
		listen = fmt.Sprintf("listen %s ssl; ssl_certificate %s; ssl_certificate_key %s;", addr, certFile, keyFile)
	}
	testutil.Must(t, os.WriteFile(conf, fmt.Appendf(nil, nginxConf, dir, listen+location), 0o600))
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
	br.url = scheme + "://" + proxyHost + ":" + port + "/mqtt"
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

// The browser discards the secure cookie, so the login page has to say why it comes back.
func TestProxyDropsTLS(t *testing.T) {
	br, location := startHTTPSConsole(t)
	br.useNginx("http", location)
	br.open("/")
	br.waitForText("turn on HTTPS in the proxy")
}

// By default, nginx replaces the Host header.
func TestProxyChangesHost(t *testing.T) {
	br := startSecuredBrowser(t)
	br.useNginx("http", "location /mqtt/ { proxy_pass http://"+br.console+"/; proxy_set_header X-Forwarded-Prefix /mqtt; }")
	br.logIn()
	br.waitForText("its Host header is " + br.console)
	br.waitForText("proxy_set_header Host $http_host")
}
