package certs

import (
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// write creates the files cert, key, ca and dir/*, and returns their description.
func write(t *testing.T, contents map[string]string) *Files {
	t.Helper()
	dir, f := t.TempDir(), &Files{}
	for name, content := range contents {
		certtest.Write(t, dir, name, content)
		top, _, _ := strings.Cut(name, "/")
		*map[string]*Source{"cert": &f.Cert, "key": &f.Key, "ca": &f.CAFile, "dir": &f.CADir}[top] = Source{top, filepath.Join(dir, top)}
	}
	return f
}

func TestChainIsCompleted(t *testing.T) {
	root := certtest.Root(t, "root")
	upper := root.Issue("upper", certtest.CA)
	lower := upper.Issue("lower", certtest.CA)
	leaf := lower.Issue("leaf")
	sameKey := func(as *certtest.Cert) certtest.Option { return func(c *certtest.Cert) { c.Key = as.Key } }
	expired := upper.Issue("lower", certtest.CA, sameKey(lower), certtest.Expired)
	rekeyed := upper.Issue("lower", certtest.CA)
	circular := lower.Issue("upper", certtest.CA, sameKey(upper))
	pem := certtest.PEM
	for name, c := range map[string]struct {
		files map[string]string
		want  []*certtest.Cert
	}{
		"complete":       {map[string]string{"cert": pem(leaf, lower, upper), "ca": pem(upper, lower)}, []*certtest.Cert{lower, upper}},
		"with its root":  {map[string]string{"cert": pem(leaf, upper, root, lower), "ca": pem(root)}, []*certtest.Cert{upper, root, lower}},
		"file":           {map[string]string{"ca": pem(root, upper, lower)}, []*certtest.Cert{lower, upper}},
		"directory":      {map[string]string{"dir/0123abcd.0": pem(lower), "dir/a.pem": pem(upper)}, []*certtest.Cert{lower, upper}},
		"split":          {map[string]string{"cert": pem(leaf, lower), "ca": pem(upper)}, []*certtest.Cert{lower, upper}},
		"older versions": {map[string]string{"ca": pem(expired, rekeyed, lower)}, []*certtest.Cert{lower}},
		"gap":            {map[string]string{"ca": pem(root, upper)}, nil},
		"circle":         {map[string]string{"ca": pem(lower, circular)}, []*certtest.Cert{lower, circular}},
		"invalid file":   {map[string]string{"ca": "x", "dir/a": pem(lower)}, []*certtest.Cert{lower}},
	} {
		c.files["key"] = leaf.KeyPEM()
		if c.files["cert"] == "" {
			c.files["cert"] = pem(leaf)
		}
		pair, err := write(t, c.files).KeyPair()
		testutil.Must(t, err)
		var got []*certtest.Cert
		for _, der := range pair.Certificate[1:] {
			got = append(got, &certtest.Cert{Certificate: &x509.Certificate{Raw: der}})
		}
		if pem(got...) != pem(c.want...) {
			t.Errorf("%s: the chain has %d further certificates, which are not the expected %d", name, len(got), len(c.want))
		}
	}
}

func TestOnlyHashedNamesAdmitClients(t *testing.T) {
	inFile, hashed, stray := certtest.Root(t, "a"), certtest.Root(t, "b"), certtest.Root(t, "c")
	f := write(t, map[string]string{
		"ca": certtest.PEM(inFile) + "\x00", "dir/0123abcd.0": certtest.PEM(hashed), "dir/c.pem": certtest.PEM(stray),
		"dir/c.key": stray.KeyPEM(), "dir/old/README": "text",
	})
	testutil.Must(t, os.Symlink("deleted.pem", filepath.Join(f.CADir.Path, "0123abcd.1")))
	want := inFile.Pool()
	want.AddCert(hashed.Certificate)
	if got, err := f.ClientCAPool(); err != nil || !got.Equal(want) {
		t.Errorf("the wrong CAs admit clients: %v", err)
	}
	want.AddCert(stray.Certificate)
	if got, err := f.Roots(false); err != nil || !got.Equal(want) {
		t.Errorf("the wrong CAs verify servers: %v", err)
	}
}

func TestErrorsNameTheirSource(t *testing.T) {
	ca, other := certtest.Root(t, "a"), certtest.Root(t, "b")
	cert := certtest.PEM(ca)
	pair := func(f *Files) error { _, err := f.KeyPair(); return err }
	roots := func(f *Files) error { _, err := f.Roots(false); return err }
	clients := func(f *Files) error { _, err := f.ClientCAPool(); return err }
	for _, c := range []struct {
		load       func(*Files) error
		files      map[string]string
		name, text string
	}{
		{pair, map[string]string{"cert": cert, "key": other.KeyPEM()}, "cert", "use the key that the certificate was issued for"},
		{pair, map[string]string{"cert": ca.KeyPEM(), "key": cert}, "cert", "may have been switched"},
		{pair, map[string]string{"cert": string(ca.Raw), "key": ca.KeyPEM()}, "cert", "DER format"},
		{pair, map[string]string{"cert": cert, "key": strings.ReplaceAll(ca.KeyPEM(), "PRIV", "ENCRYPTED PRIV")}, "key", "openssl pkey"},
		{roots, map[string]string{"ca": ""}, "ca", "no PEM certificate"},
		{roots, map[string]string{"ca": ca.KeyPEM(), "dir/a": cert}, "ca", "no PEM certificate"},
		{roots, map[string]string{"dir/a": "text"}, "dir", "no readable PEM certificate"},
		{clients, map[string]string{"dir/a.pem": cert}, "dir", "openssl rehash"},
		{clients, map[string]string{"ca": cert, "dir/0123abcd.0": "text"}, "dir", "no PEM certificate"},
	} {
		err := c.load(write(t, c.files))
		if e, ok := errors.AsType[*Error](err); !ok || e.Name != c.name || !strings.Contains(e.Error(), c.text) {
			t.Errorf("got %v, want an error of %s with %q", err, c.name, c.text)
		}
	}
}

func FuzzCompleteChain(f *testing.F) {
	ca := certtest.Root(f, "root").Issue("ca", certtest.CA)
	f.Add(ca.Issue("leaf").Raw, ca.Raw)
	f.Fuzz(func(t *testing.T, leaf, der []byte) {
		if ca, err := x509.ParseCertificate(der); err == nil {
			if n := len(completeChain([][]byte{leaf}, []*x509.Certificate{ca, ca}, time.Now())); n > 2 {
				t.Errorf("the chain has %d certificates", n)
			}
		}
	})
}
