// Package setup generates the files of rocketmqtt init: a configuration with TLS, passwords and
// permissions. It writes nothing itself.
package setup

import (
	"crypto"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/base/certs"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// The names of the files, besides service.conf.
const (
	CAFile           = certs.InitCAFile
	CAKeyFile        = "ca.key"
	CertFile         = certs.InitCertFile
	KeyFile          = "mqtt.key"
	ACLFile          = "acl"
	PasswordFile     = "passwords"
	ConsoleUsersFile = "console-users"
)

// ConsoleUser is the name of the console's first user.
const ConsoleUser = "admin"

// iterations is the default of rocketmqtt passwd.
const iterations = 10_000

// Readers says who may read a file.
type Readers int

// The possible readers.
const (
	Owner    Readers = iota // not even the broker, if it runs as another user
	Broker                  // and the owner
	Everyone                // the file holds no secret
)

// File is a file of the conf directory.
type File struct {
	Name    string
	Content []byte
	Readers Readers
}

// Options describes a new broker.
type Options struct {
	DataDir string   // absolute, or beginning with config.ConfDirVariable
	Hosts   []string // the names and addresses for the certificate; the first is its common name
	User    string
	Plain   bool // also serve MQTT without TLS
	Now     time.Time

	NameServers string // for a cluster, which ignores DataDir
}

// Result is a new configuration. The files hold only hashes of the passwords.
type Result struct {
	Files                     []File // service.conf is the last, because it makes the others count
	Password, ConsolePassword string
}

// Generate creates a CA, a certificate and the passwords.
func Generate(o Options) (*Result, error) {
	r := &Result{Password: rand.Text(), ConsolePassword: rand.Text()}
	hash, err := auth.HashPassword(r.Password, iterations)
	if err != nil {
		return nil, err
	}
	consoleHash, err := auth.HashPassword(r.ConsolePassword, iterations)
	if err != nil {
		return nil, err
	}

	ca, err := certs.NewCA(o.Hosts[0], o.Now)
	if err != nil {
		return nil, err
	}
	caKey, err := certs.EncodeKey(ca.Key)
	if err != nil {
		return nil, err
	}
	identity, err := issue(ca, nil, o.Hosts, o.Now)
	if err != nil {
		return nil, err
	}

	r.Files = slices.Concat([]File{{CAKeyFile, caKey, Owner}, {CAFile, certs.EncodeCertificate(ca.Cert), Everyone}}, identity, []File{
		{PasswordFile, fmt.Appendf(nil, "%s:%s\n", o.User, hash), Broker},
		{ConsoleUsersFile, fmt.Appendf(nil, "%s:%s:%s\n", ConsoleUser, consoleHash, operator.Operator), Broker},
		{ACLFile, fmt.Appendf(nil, aclTemplate, o.User), Broker},
		{config.ServiceConf, serviceConf(o), Broker},
	})
	return r, nil
}

// issue returns the file of a new certificate. If key is nil, the file of a new key precedes it.
func issue(ca *certs.CA, key crypto.PublicKey, hosts []string, now time.Time) (files []File, err error) {
	if key == nil {
		private, err := certs.NewServerKey()
		if err != nil {
			return nil, err
		}
		text, err := certs.EncodeKey(private)
		if err != nil {
			return nil, err
		}
		files = append(files, File{KeyFile, text, Broker})
		key = private.Public()
	}
	cert, err := ca.Issue(key, hosts, now)
	if err != nil {
		return nil, err
	}
	text, err := ca.EncodeWithStandard(cert)
	if err != nil {
		return nil, err
	}
	return append(files, File{CertFile, text, Everyone}), nil
}

// Renew issues the certificate in dir again, for its current hosts and the given ones. It keeps the
// key, so that replacing one file completes the change. If the key is missing, it creates one.
func Renew(dir, caKeyPath string, hosts []string, now time.Time) ([]File, error) {
	ca, err := loadPair(filepath.Join(dir, CAFile), caKeyPath)
	if err != nil {
		return nil, err
	}
	certPath, keyPath := filepath.Join(dir, CertFile), filepath.Join(dir, KeyFile)
	old, err := certs.ReadCertificate(certPath)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return nil, fmt.Errorf("%w; to start over, delete it and %s", err, keyPath)
	case old.CheckSignatureFrom(ca.Cert) != nil:
		return nil, fmt.Errorf("%s is from another CA than %s, so ask that CA to renew it", certPath, CAFile)
	default:
		hosts = Merge(certs.Hosts(old), hosts)
	}

	var key crypto.PublicKey
	if _, err := os.Lstat(keyPath); !errors.Is(err, fs.ErrNotExist) {
		// The old certificate has the public key, so an encrypted key needs no passphrase.
		if _, err := loadPair(certPath, keyPath); old == nil || (err != nil && !errors.Is(err, certs.ErrEncrypted)) {
			return nil, fmt.Errorf("%w; to get a new key, delete %s", err, keyPath)
		}
		key = old.PublicKey
	}
	return issue(ca, key, hosts, now)
}

func loadPair(certPath, keyPath string) (*certs.CA, error) {
	files := certs.Files{Cert: certs.Source{Name: "certificate", Path: certPath}, Key: certs.Source{Name: "key", Path: keyPath}}
	pair, err := files.KeyPair()
	if err != nil {
		return nil, err
	}
	return &certs.CA{Cert: pair.Leaf, Key: pair.PrivateKey.(crypto.Signer)}, nil
}

func serviceConf(o Options) []byte {
	port := "off"
	if o.Plain {
		port = "1883"
	}
	store := "dataDir=" + escapeValue(o.DataDir)
	switch {
	case o.NameServers != "":
		store = "\n" + fmt.Sprintf(clusterTemplate, escapeValue(o.NameServers))
	case strings.HasPrefix(o.DataDir, config.ConfDirVariable):
		store += rollbackGuard
	}
	return fmt.Appendf(nil, serviceConfTemplate, store, port)
}

func escapeValue(value string) string {
	return strings.NewReplacer(`\`, `\\`, "\n", `\n`, "\r", `\r`).Replace(value)
}

// rollbackGuard spells out a default with a value that version 0.6 refuses. That version would only
// warn about a new key, and start with an empty store.
const rollbackGuard = `

# The data moves with this directory. Version 0.6 would not find it, so the next line stops that
# version. To roll back, first give dataDir its absolute path, and then delete the line.
store=auto`

const serviceConfTemplate = `# Written by rocketmqtt init. Add any other key here (docs/reference/configuration.md), and
# restart the broker. The files that are named below are reloaded when they change.
%s

# MQTT and WebSocket over TLS. "rocketmqtt init --renew" issues the certificate again.
enableTlsServer=true
mqttTlsPort=8883
mqttWssPort=8884
sslServerCertFile=mqtt.crt
sslServerKeyFile=mqtt.key

# Without TLS, passwords cross the network in plaintext. The usual ports are 1883 and 8888.
mqttPort=%s
mqttWsPort=off

# Clients need a password. Enroll devices with "rocketmqtt users add NAME --conf DIR". The file is
# for users with wide permissions: "rocketmqtt passwd FILE NAME".
login=file,users
passwordFile=passwords
aclFile=acl

# The console and the HTTP API. Add users with "rocketmqtt passwd --role viewer FILE NAME".
consolePort=9091
consoleUsers=console-users
consoleCertFile=mqtt.crt
consoleKeyFile=mqtt.key
`
