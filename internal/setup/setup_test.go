package setup

import (
	"bytes"
	"crypto/rsa"
	"crypto/x509"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/conf"
	"github.com/rocketmqtt/rocketmqtt/internal/base/certs"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const day = 24 * time.Hour

func write(t *testing.T, dir string, files []File) {
	t.Helper()
	for _, f := range files {
		testutil.Must(t, os.WriteFile(filepath.Join(dir, f.Name), f.Content, 0o600))
	}
}

// verify checks the certificate in dir as a client would, and against Apple's published rules.
func verify(t *testing.T, dir string, now time.Time, hosts ...string) *x509.Certificate {
	t.Helper()
	ca, err := certs.ReadCertificate(filepath.Join(dir, CAFile))
	testutil.Must(t, err)
	pair, err := loadPair(filepath.Join(dir, CertFile), filepath.Join(dir, KeyFile))
	testutil.Must(t, err)
	leaf, roots := pair.Cert, x509.NewCertPool()
	roots.AddCert(ca)
	if got := certs.Hosts(leaf); got[0] != hosts[0] || len(got) != len(hosts) {
		t.Errorf("hosts %q, want %q", got, hosts)
	}
	names := slices.DeleteFunc(slices.Clone(hosts), func(host string) bool { return net.ParseIP(host) != nil })
	names = append(names, "192.0.2.7")
	if !slices.Equal(leaf.DNSNames, names) {
		t.Errorf("DNS names %q, want %q", leaf.DNSNames, names)
	}
	for _, host := range hosts {
		_, err := leaf.Verify(x509.VerifyOptions{DNSName: host, Roots: roots, CurrentTime: now.Add(-14 * time.Hour)})
		testutil.Must(t, err)
	}
	for _, c := range []*x509.Certificate{ca, leaf} {
		if c.PublicKey.(*rsa.PublicKey).N.BitLen() < 2048 || c.SignatureAlgorithm != x509.SHA256WithRSA || c.KeyUsage == 0 {
			t.Errorf("%s has a weak key or signature, or no keyUsage", c.Subject)
		}
	}
	if !slices.Equal(leaf.ExtKeyUsage, []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}) || leaf.NotAfter.Sub(leaf.NotBefore) >= 825*day ||
		leaf.IsCA || leaf.NotAfter.After(ca.NotAfter) || len(leaf.AuthorityKeyId) == 0 {
		t.Errorf("usage %v, valid from %v to %v, authority key %x", leaf.ExtKeyUsage, leaf.NotBefore, leaf.NotAfter, leaf.AuthorityKeyId)
	}
	return leaf
}

func TestGenerateAndRenew(t *testing.T) {
	dir, now := t.TempDir(), time.Now()
	dataDir := filepath.Join(dir, `a b\n=#é`)
	r, err := Generate(Options{DataDir: dataDir, Hosts: []string{"192.0.2.7", "pi", "::1"}, User: "home assistant", Now: now})
	testutil.Must(t, err)
	write(t, dir, r.Files)
	for _, f := range r.Files {
		if bytes.Contains(f.Content, []byte(r.Password)) || bytes.Contains(f.Content, []byte(r.ConsolePassword)) {
			t.Errorf("%s contains a password", f.Name)
		}
	}
	cfg, report, err := node.LoadConfig(config.Options{ConfDir: dir})
	testutil.Must(t, err)
	if len(report.Warnings) > 0 || cfg.Store.DataDir != dataDir {
		t.Errorf("warnings %q, dataDir %q", report.Warnings, cfg.Store.DataDir)
	}
	if !cfg.Quotas.IsolateUsers {
		t.Error("isolateUsers is off")
	}
	for _, l := range cfg.AllListeners() {
		if !l.TLS.Enabled || l.AllowAnonymous || l.ACLFile == "" {
			t.Errorf("listener %s is not secured", l.Name)
		}
	}
	first := verify(t, dir, now, "192.0.2.7", "pi", "::1")

	chain, _ := certs.ReadChain(certs.Source{Path: filepath.Join(dir, CertFile)})
	if p := chain.Problem(first.NotAfter.Add(-day)); p == nil || !strings.Contains(p.Hint, "rocketmqtt init --renew --conf "+dir) {
		t.Errorf("the warning about expiry is %+v", p)
	}
	if flaws := chain.ServerFlaws(); flaws != nil {
		t.Errorf("flaws: %q", flaws)
	}

	renew := func(at time.Time, hosts ...string) error {
		files, err := Renew(dir, filepath.Join(dir, CAKeyFile), hosts, at)
		write(t, dir, files)
		return err
	}
	later := now.Add(900 * day)
	testutil.Must(t, renew(later, "new.example", "pi"))
	if second := verify(t, dir, later, "192.0.2.7", "pi", "new.example", "::1"); !bytes.Equal(
		second.RawSubjectPublicKeyInfo, first.RawSubjectPublicKeyInfo) {
		t.Error("a renewal has replaced the key")
	}

	// An encrypted key is kept without being opened.
	key, err := os.ReadFile(filepath.Join(dir, KeyFile))
	testutil.Must(t, err)
	write(t, dir, []File{{Name: KeyFile, Content: bytes.ReplaceAll(key, []byte("PRIVATE KEY"), []byte("ENCRYPTED PRIVATE KEY"))}})
	later = later.Add(900 * day)
	testutil.Must(t, renew(later))
	write(t, dir, []File{{Name: KeyFile, Content: key}})
	verify(t, dir, later, "192.0.2.7", "pi", "new.example", "::1")

	testutil.Must(t, os.Remove(filepath.Join(dir, KeyFile)))
	later = now.Add(19 * 365 * day)
	testutil.Must(t, renew(later))
	if third := verify(t, dir, later, "192.0.2.7", "pi", "new.example", "::1"); bytes.Equal(
		third.RawSubjectPublicKeyInfo, first.RawSubjectPublicKeyInfo) {
		t.Error("a deleted key has returned")
	}
	if err := renew(now.Add(20 * 365 * day)); err == nil || !strings.Contains(err.Error(), "the CA expires") {
		t.Errorf("at the end of the CA: %v", err)
	}

	write(t, dir, []File{{Name: CertFile, Content: certs.EncodeCertificate(certtest.Root(t, "other").Issue("pi").Certificate)}})
	if err := renew(now); err == nil || !strings.Contains(err.Error(), "another CA") {
		t.Errorf("with a foreign certificate: %v", err)
	}
}

func TestListHosts(t *testing.T) {
	var interfaces []net.Addr
	for _, text := range []string{"127.0.0.1/8", "fe80::1/64", "fd00::7/64", "192.168.1.7/24", "169.254.0.9/16"} {
		ip, network, err := net.ParseCIDR(text)
		testutil.Must(t, err)
		interfaces = append(interfaces, &net.IPNet{IP: ip, Mask: network.Mask})
	}
	want := []string{"192.168.1.7", "pi", "pi.home.example", "pi.local", "fd00::7", "localhost", "127.0.0.1", "::1"}
	if got := listHosts("Pi", "pi.home.example.", interfaces); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := listHosts("Ann’s Mac", "", nil); !slices.Equal(got, want[5:]) {
		t.Errorf("without a valid name or an address: %q", got)
	}
}

func TestIsUnedited(t *testing.T) {
	packaged, err := os.ReadFile("../../packaging/conf/service.conf")
	testutil.Must(t, err)
	for _, text := range []string{string(packaged), conf.Service, "\n"} {
		if !IsUnedited([]byte(text)) || IsUnedited([]byte(text+"# a note\n")) {
			t.Errorf("wrong result for %.40q", text)
		}
	}
}
