package setup

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/textfile"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

const clusterTemplate = `# Every node of the cluster gets a copy of this directory, so the data is kept outside it: in
# /var/lib/NAME/data for /etc/NAME, and in DIR-data for any other DIR.
dataDir=` + config.StateDirVariable + `
NAMESRV_ADDR=%s

# A load balancer needs the next two keys (docs/rocketmq/cluster.md). The first lets it check
# /readyz on port 9090, which has no authentication. Set the second to its address if it passes on
# the clients' addresses in PROXY headers, as the manual's HAProxy configuration does.
#exporterAddress=*
#proxyProtocolTrustedIPs=192.0.2.10`

const (
	// secretsFile holds the variables of the packaged service.
	secretsFile = "secrets.env"
	// maxCopiedBytes leaves room for a password file with millions of users.
	maxCopiedBytes = 1 << 30
)

// confEntry matches a setting in a conf file, including its continuation lines.
var confEntry = regexp.MustCompile(`(?m)^[ \t]*([\w.-]+)[ \t=:](?:.*\\\r?\n)*.*\n?`)

// ClusterCopy is the configuration of a standalone broker, adapted for the nodes of a cluster.
type ClusterCopy struct {
	Files []File   // service.conf is the last
	Notes []string // about the settings that need the operator's attention

	dir     string
	entries map[string]string // replacements for entries, by foldKey; "" deletes the entry
}

// CopyForCluster reads the conf directory dir, whose effective settings are values. It copies only
// the files that the settings name, because the directory may also hold data, exports and copies
// of the CA's key. A file in renewed replaces the one with the same name.
func CopyForCluster(dir string, values []config.Value, nameServers string, renewed []File) (*ClusterCopy, error) {
	c := &ClusterCopy{Files: renewed, dir: dir, entries: map[string]string{}}
	for _, key := range []string{"dataDir", "store", "NAMESRV_ADDR", "localAddress"} {
		c.entries[foldKey(key)] = ""
	}

	errs := []error{c.copyFile(CAFile), c.copyFile(CertFile), c.copyFile(KeyFile), c.copyFile(secretsFile)}
	declaration := config.Declarations()
	for _, v := range values {
		if k := declaration(v.Key); k != nil && k.IsPath() && v.Value != "" && v.Key != "dataDir" {
			errs = append(errs, c.addPath(v.Key, v.Value))
		}
	}

	errs = append(errs, c.copyConf(config.ConnectConf, ""), c.copyConf(config.MetaConf, ""),
		c.copyConf(config.ServiceConf, "\n"+fmt.Sprintf(clusterTemplate, escapeValue(nameServers))+"\n"))
	return c, errors.Join(errs...)
}

// foldKey ignores letter case and word separators, as the broker does.
func foldKey(key string) string {
	i := strings.LastIndexByte(key, '.') + 1 // the names of two sections may differ in just those
	return key[:i] + config.NormalizeKey(key[i:])
}

// addPath copies what a key refers to, and makes its value independent of the directory's location.
func (c *ClusterCopy) addPath(key, path string) error {
	name, isInside := c.relative(path)
	if !isInside {
		c.Notes = append(c.Notes, fmt.Sprintf("%s is outside the conf directory, so every node needs its own %s", key, path))
		return nil
	}
	if key == "logFile" || key == "pidFile" {
		c.entries[foldKey(key)] = ""
		c.Notes = append(c.Notes, key+" was left out, because a node should not write to its conf directory; set it to another path")
		return nil
	}

	c.entries[foldKey(key)] = key + "=" + escapeValue(filepath.ToSlash(name)) + "\n"
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return c.copyCAs(name)
	}
	return c.copyFile(name)
}

func (c *ClusterCopy) relative(path string) (name string, isInside bool) {
	// This is the value of ${confDir}. After an error, it matches nothing.
	resolved, _ := filepath.EvalSymlinks(c.dir)
	for _, dir := range []string{c.dir, resolved} {
		if name, err := filepath.Rel(dir, path); err == nil && filepath.IsLocal(name) {
			return name, true
		}
	}
	return "", false
}

// read returns nil for a socket, a directory, and a missing file such as an unused default.
func (c *ClusterCopy) read(name string) ([]byte, error) {
	path := filepath.Join(c.dir, name)
	if info, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) || (err == nil && !info.Mode().IsRegular()) {
		return nil, nil
	}
	return textfile.Read(path, maxCopiedBytes)
}

func (c *ClusterCopy) add(name string, content []byte) {
	if content == nil || slices.ContainsFunc(c.Files, func(f File) bool { return f.Name == name }) {
		return
	}
	readers := Broker
	if (name == CAFile || name == CertFile) && isOnlyCertificates(content) {
		readers = Everyone
	}
	c.Files = append(c.Files, File{name, content, readers})
}

func (c *ClusterCopy) copyFile(name string) error {
	if name == CAKeyFile {
		return fmt.Errorf("a setting refers to %s, which the nodes must not get; give that setting its own key", CAKeyFile)
	}
	content, err := c.read(name)
	c.add(name, content)
	return err
}

// copyCAs copies the certificates in a directory of trusted CAs, but no keys that are beside them.
func (c *ClusterCopy) copyCAs(dir string) error {
	entries, err := os.ReadDir(filepath.Join(c.dir, dir))
	for _, e := range entries {
		name := filepath.Join(dir, e.Name())
		content, err := c.read(name)
		if err != nil {
			return err
		}
		if isOnlyCertificates(content) {
			c.add(name, content)
		}
	}
	return err
}

func isOnlyCertificates(text []byte) bool {
	return bytes.Contains(text, []byte("CERTIFICATE-----")) && !bytes.Contains(text, []byte("PRIVATE KEY-----"))
}

// copyConf copies a conf file with its comments, replaces its entries, and appends more.
func (c *ClusterCopy) copyConf(name, more string) error {
	content, err := c.read(name)
	if content == nil || err != nil {
		return err
	}
	content, err = textfile.Decode(filepath.Join(c.dir, name), content)
	if err != nil {
		return err
	}

	text := strings.Replace(string(content), rollbackGuard, "", 1)
	text = confEntry.ReplaceAllStringFunc(text, func(entry string) string {
		if replacement, ok := c.entries[foldKey(confEntry.FindStringSubmatch(entry)[1])]; ok {
			return replacement
		}
		return entry
	})
	c.Files = append(c.Files, File{name, []byte(text + more), Broker})
	return nil
}
