package rocketmqtest

import (
	"context"
	"errors"
	"fmt"
	"net/rpc"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
)

// Cluster is a name server and its brokers.
type Cluster struct {
	opts    Options
	lib     string // directory that holds the jars
	dir     string // holds all files of the cluster; removed by Close
	tls     *certificates
	namesrv *Server
	brokers []*Broker
	proxies int // number of proxies that have been created
	// directory where the servers write class archives on exit; if "", they use the existing
	// archives
	archive string
	closed  atomic.Bool

	prefix string      // prefix of one test's system topics; set only by Shared
	owner  *rpc.Client // the process that runs the servers; nil if this process runs them
}

// Launch fetches the version if necessary, starts a cluster, and returns once all brokers have
// registered with the name server. The caller must close the cluster.
func Launch(o Options) (*Cluster, error) { return LaunchContext(context.Background(), o) }

// LaunchContext is like Launch, but stops the servers and fails if ctx is canceled during startup.
func LaunchContext(ctx context.Context, o Options) (*Cluster, error) { return launch(ctx, o, "") }

// launch implements Launch. If the archive argument is not empty, it names the directory to which
// the servers write their class archives.
func launch(ctx context.Context, o Options, archive string) (*Cluster, error) {
	if err := o.validate(); err != nil {
		return nil, err
	}
	lib, err := Fetch(ctx, o.Version)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(o.Dir, "rocketmqtest-")
	if err != nil {
		return nil, err
	}
	if err := checkDisk(dir); err != nil {
		return nil, errors.Join(err, os.Remove(dir))
	}
	c := &Cluster{opts: o, lib: lib, dir: dir, archive: archive}
	if err := c.launch(ctx); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

func (c *Cluster) launch(ctx context.Context) error {
	if err := c.makeCertificates(); err != nil {
		return err
	}
	if err := c.newNamesrv(); err != nil {
		return err
	}
	c.configureNamesrv()
	if err := c.namesrv.start(ctx); err != nil {
		return err
	}
	for i := range c.opts.Brokers {
		if err := c.newBroker(i); err != nil {
			return err
		}
	}
	c.joinGroups()
	if err := c.each(func(b *Broker) error { return b.start(ctx) }); err != nil || c.opts.Group == Masters {
		return err
	}
	_, err := c.Master()
	return err
}

// each calls the given function for all brokers in parallel.
func (c *Cluster) each(do func(*Broker) error) error {
	errs := make([]error, len(c.brokers))
	var wg sync.WaitGroup
	for i, b := range c.brokers {
		wg.Go(func() { errs[i] = do(b) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// Close kills the running servers and removes their files. Later calls do nothing.
func (c *Cluster) Close() error {
	if c.closed.Swap(true) {
		return nil
	}
	for _, b := range c.brokers {
		b.close()
	}
	if c.namesrv != nil {
		c.namesrv.close()
	}
	return os.RemoveAll(c.dir)
}

// Namesrv returns the host:port address of the name server.
func (c *Cluster) Namesrv() string { return c.namesrv.Addr }

// NameServer returns the name server, so that a test can stop and restart it. It restarts with an
// empty route table, and running brokers register again within 10 s (registerNameServerPeriod).
func (c *Cluster) NameServer() *Server { return c.namesrv }

// Broker returns the i-th broker, counting from 0.
func (c *Cluster) Broker(i int) *Broker { return c.brokers[i] }

// Brokers returns the number of brokers.
func (c *Cluster) Brokers() int { return len(c.brokers) }

// Version returns the cluster's RocketMQ version.
func (c *Cluster) Version() string { return c.opts.Version }

// IPv6 reports whether the servers listen on ::1.
func (c *Cluster) IPv6() bool { return c.opts.IPv6 }

// newServer creates a server's directory and reserves its ports, without starting it.
func (c *Cluster) newServer(name, main string, heap ...string) (*Server, error) {
	dir := filepath.Join(c.dir, name)
	if err := writeLogConf(dir); err != nil {
		return nil, err
	}
	p, err := reservePorts()
	if err != nil {
		return nil, err
	}
	s := &Server{
		Addr: p.addr(c.opts.host()), Name: name,
		c: c, dir: dir, main: main, heap: heap, ports: p,
		lib: c.lib, confFlag: "-c", encodeConf: properties, booted: "boot success",
		props: c.tlsProperties(),
		conf: map[string]string{
			"listenPort":  fmt.Sprint(p.listen()),
			"bindAddress": c.opts.host(), // 5.x only; 4.9.7 listens on all addresses
		},
	}
	return s, nil
}

const namesrvName = "namesrv"

func (c *Cluster) newNamesrv() error {
	s, err := c.newServer(namesrvName, "org.apache.rocketmq.namesrv.NamesrvStartup", "-Xms32m", "-Xmx256m")
	if err != nil {
		return err
	}
	s.ready = func(ctx context.Context) (bool, error) {
		_, err := c.isRegistered(ctx, "")
		return err == nil, nil // keep polling after an error
	}
	c.namesrv = s
	return nil
}
