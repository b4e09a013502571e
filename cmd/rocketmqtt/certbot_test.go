//go:build unix

package main

import (
	"crypto/tls"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// The deploy hook in the guide replaces the certificate of a running broker, and keeps the old one
// if a file is missing. The test takes the part of certbot.
func TestCertbotHook(t *testing.T) {
	text, err := os.ReadFile("../../docs/guides/tls.md")
	testutil.Must(t, err)
	_, section, _ := strings.Cut(string(text), "## Let's Encrypt\n")
	section, _, _ = strings.Cut(section, "\n## ")
	conf, port, root := t.TempDir(), porttest.Port(t), certtest.Root(t, "root")
	section = strings.NewReplacer("/etc/rocketmqtt", conf, "chgrp rocketmqtt", "chgrp "+strconv.Itoa(os.Getgid())).Replace(section)
	// With a certificate that is not due, certbot otherwise neither runs the hook nor saves it.
	if !regexp.MustCompile(`(?m)^sudo certbot renew .*--force-renewal.* --deploy-hook `).MatchString(section) {
		t.Error("the recipe has no command for a certificate that already exists")
	}
	hook := regexp.MustCompile("#!/bin/sh\n[^`]+").FindString(section)
	deploy := func(cert *certtest.Cert, withKey bool) error {
		lineage := t.TempDir()
		certtest.Write(t, lineage, "fullchain.pem", certtest.PEM(cert))
		if withKey {
			certtest.Write(t, lineage, "privkey.pem", cert.KeyPEM())
		}
		sh := exec.CommandContext(t.Context(), "sh", "-c", hook)
		sh.Env = append(os.Environ(), "RENEWED_LINEAGE="+lineage)
		return sh.Run()
	}
	connect := func() (*tls.Conn, string) {
		c, err := tls.Dial("tcp", "127.0.0.1:"+port, &tls.Config{RootCAs: root.Pool()})
		testutil.Must(t, err)
		t.Cleanup(func() { _ = c.Close() })
		return c, c.ConnectionState().PeerCertificates[0].Subject.CommonName
	}

	testutil.Must(t, deploy(root.Issue("first"), true))
	pem := filepath.Join(conf, "mqtt.pem")
	startBrokerIn(t, t.TempDir(), map[string]string{
		"listener.public.port": port, "listener.public.certFile": pem, "listener.public.keyFile": pem,
	})
	device, name := connect()
	if name != "first" {
		t.Fatalf("got the certificate %q", name)
	}
	before, err := os.ReadFile(pem)
	testutil.Must(t, err)
	if deploy(root.Issue("incomplete"), false) == nil {
		t.Error("the hook succeeded without a key")
	}
	if after, _ := os.ReadFile(pem); string(after) != string(before) {
		t.Error("the failed hook changed the certificate")
	}
	_, err = device.Write([]byte("\x10\x0d\x00\x04MQTT\x04\x02\x00\x00\x00\x01d")) // CONNECT
	testutil.Must(t, err)
	_, err = device.Read(make([]byte, 4))
	testutil.Must(t, err)

	testutil.Must(t, deploy(root.Issue("renewed"), true))
	testutil.Eventually(t, "the renewed certificate", func() bool {
		c, name := connect()
		return c.Close() == nil && name == "renewed"
	})
	_, err = device.Write([]byte{0xc0, 0}) // PINGREQ
	testutil.Must(t, err)
	if _, err := device.Read(make([]byte, 2)); err != nil {
		t.Errorf("the renewal disconnected a client: %v", err)
	}
	if info, err := os.Stat(pem); err != nil || info.Mode().Perm() != 0o640 {
		t.Errorf("the key must be readable only by its owner and group: %v, %v", info, err)
	}
}
