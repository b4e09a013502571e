package node

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/certs"
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/metrics"
)

// certificates holds the chains that the node presents, so that a scrape reads no files.
type certificates struct {
	chains atomic.Pointer[[]certs.Chain]
	logged []health.Problem // only reviewCertificates uses it
}

func (c *certificates) list() []certs.Chain {
	if all := c.chains.Load(); all != nil {
		return *all
	}
	return nil
}

// find returns the chain that a key names, or nil.
func (c *certificates) find(key string) *certs.Chain {
	for _, chain := range c.list() {
		if chain.Name == key {
			return &chain
		}
	}
	return nil
}

func (c *certificates) problems() []health.Problem { return certs.Problems(c.list(), time.Now()) }

func (c *certificates) expiries() (all []metrics.Certificate) {
	for _, chain := range c.list() {
		all = append(all, metrics.Certificate{Key: chain.Name, Expiry: chain.Expiry().Unix()})
	}
	return all
}

// reviewCertificates updates the chains, and logs their new problems. The chains of the ports come
// from memory, because a renewed file may have failed to load. It must run on the goroutine that
// reloads the files.
func (n *Node) reviewCertificates() {
	var all []certs.Chain
	for _, key := range slices.Sorted(maps.Keys(n.auth.identities)) {
		id := n.auth.identities[key]
		all = append(all, certs.ServedChain(certs.Source{Name: key, Path: id.certFile}, id.Current()))
	}
	if id := n.console.identity; id != nil {
		all = append(all, certs.ServedChain(consoleCertificate(n.cfg), id.Current()))
	}
	all = append(all, readClientChains(n.cfg.HTTP.TLS.CertFile, n.latestConfig())...)
	n.certificates.chains.Store(&all)
	problems := n.certificates.problems()
	for _, p := range problems {
		if !slices.Contains(n.certificates.logged, p) {
			n.log.Warn("a certificate expires soon or is not valid", "problem", p.Text, "hint", p.Hint)
		}
	}
	n.certificates.logged = problems
}

// readClientChains reads the client certificates of the hooks, and of the bridges and webhooks in
// c. They all read their files for each connection, and report an unreadable one themselves.
func readClientChains(hookCertFile string, c *config.Config) (all []certs.Chain) {
	paths := map[string]string{"httpCertFile": hookCertFile}
	for name, b := range c.Bridges {
		paths["bridge."+name+".certFile"] = b.TLS.CertFile
	}
	for name, w := range c.Webhooks {
		paths["webhook."+name+".certFile"] = w.CertFile
	}
	maps.DeleteFunc(paths, func(_, path string) bool { return path == "" })
	for _, key := range slices.Sorted(maps.Keys(paths)) {
		if chain, ok := certs.ReadChain(certs.Source{Name: key, Path: paths[key]}); ok {
			all = append(all, chain)
		}
	}
	return all
}

// LoadCertificates returns the chains that a node would present if it started now, and the errors
// of the ports whose files cannot be loaded.
func LoadCertificates(c *config.Config) (all []certs.Chain, errs []error) {
	for _, l := range c.AllListeners() {
		if !l.TLS.Enabled {
			continue
		}
		if loaded, err := LoadServerTLS(l); err != nil {
			errs = append(errs, err)
		} else {
			all = append(all, certs.ServedChain(tlsFiles(l).Cert, loaded))
		}
	}
	if c.Console.Port != config.Off && c.Console.CertFile != "" {
		if loaded, err := loadConsoleTLS(c, c.TLS.KeyPassword); err != nil {
			errs = append(errs, err)
		} else {
			all = append(all, certs.ServedChain(consoleCertificate(c), loaded))
		}
	}
	return append(all, readClientChains(c.HTTP.TLS.CertFile, c)...), errs
}

func consoleCertificate(c *config.Config) certs.Source {
	return certs.Source{Name: "consoleCertFile", Path: c.Console.CertFile}
}
