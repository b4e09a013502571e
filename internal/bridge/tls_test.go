package bridge

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestCAPathMayBeEmptyBesideCAFile(t *testing.T) {
	public, private, err := ed25519.GenerateKey(nil)
	testutil.Must(t, err)
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, public, private)
	testutil.Must(t, err)
	file, empty := filepath.Join(t.TempDir(), "ca.pem"), t.TempDir()
	testutil.Must(t, os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
	_, err = (&TLS{CAFile: file, CAPath: empty}).Load("host")
	testutil.Must(t, err)
	if _, err := (&TLS{CAPath: empty}).Load("host"); err == nil {
		t.Error("a bridge without any CA is accepted")
	}
}
