package rocketmqtest

import (
	"fmt"
	"io"
	"net"
	"net/rpc"
	"path/filepath"
)

// ClusterEnv names the environment variable that holds the directory of a cluster run by another
// process (see Cluster.Serve). If it is set, Shared uses that cluster.
const ClusterEnv = "TEST_ROCKETMQTT_CLUSTER"

const socketName = "control.sock"

// Serve lets the test processes of several packages share the cluster until the returned Closer is
// closed. Those processes must have the returned NAME=value pair in their environment.
func (c *Cluster) Serve() (env string, _ io.Closer, err error) {
	server := rpc.NewServer()
	if err := server.RegisterName("Owner", &owner{c}); err != nil {
		return "", nil, err
	}
	l, err := net.Listen("unix", filepath.Join(c.dir, socketName))
	if err != nil {
		return "", nil, err
	}
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return // the listener was closed
			}
			go server.ServeConn(conn)
		}
	}()
	return ClusterEnv + "=" + c.dir, l, nil
}

// owner handles the RPCs of the test processes. Only the servers' parent process can restart a
// server, because a server dies with the process that started it.
type owner struct{ c *Cluster }

// Addrs returns the addresses of the servers by name.
func (o *owner) Addrs(_ struct{}, addrs *map[string]string) error {
	*addrs = map[string]string{namesrvName: o.c.Namesrv(), brokerName(0): o.c.Broker(0).Addr}
	return nil
}

// RestartBroker calls Cluster.RestartBroker.
func (o *owner) RestartBroker(struct{}, *struct{}) error { return o.c.RestartBroker() }

// attach returns the cluster that another process serves in dir.
func attach(dir string) (*Cluster, error) {
	client, err := rpc.Dial("unix", filepath.Join(dir, socketName))
	if err != nil {
		return nil, fmt.Errorf("%s=%s: %w", ClusterEnv, dir, err)
	}
	var addrs map[string]string
	if err := client.Call("Owner.Addrs", struct{}{}, &addrs); err != nil {
		_ = client.Close()
		return nil, err
	}
	c := &Cluster{opts: Options{Version: Default, Brokers: 1}, dir: dir, owner: client}
	server := func(name string) *Server {
		return &Server{Addr: addrs[name], Name: name, c: c, dir: filepath.Join(dir, name)}
	}
	c.namesrv, c.brokers = server(namesrvName), []*Broker{{Server: server(brokerName(0))}}
	return c, nil
}
