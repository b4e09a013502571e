package rocketmqtest

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"time"
)

// commitLogFileSize is the size of a commit log file in bytes, except with Options.Benchmark, which
// keeps RocketMQ's default of 1 GB. It is large enough for messages of maxMessageSize (4 MB).
const commitLogFileSize = 64 << 20

// Broker is a RocketMQ broker, which is a Server with a store.
type Broker struct {
	*Server

	// when the broker was last asked to register with the name server; used only during Start
	lastRegisterRequest time.Time
}

func brokerName(i int) string { return "broker-" + string(rune('a'+i)) }

// newBroker adds the i-th broker to the cluster without starting it.
func (c *Cluster) newBroker(i int) error {
	name := brokerName(i)
	heap := []string{"-Xms128m", "-Xmx768m", "-XX:MaxDirectMemorySize=512m"}
	if c.opts.Benchmark {
		heap = []string{"-Xms2g", "-Xmx2g", "-XX:MaxDirectMemorySize=1g"}
	}
	s, err := c.newServer(name, "org.apache.rocketmq.broker.BrokerStartup", heap...)
	if err != nil {
		return err
	}
	b := &Broker{Server: s}
	c.brokers = append(c.brokers, b)
	s.ready = b.isReady
	b.configure()
	return b.configureACL()
}

func (b *Broker) configure() {
	for key, value := range map[string]string{
		"brokerIP1":         cmp.Or(b.c.opts.BrokerIP, b.c.opts.host()),
		"brokerIP2":         b.c.opts.host(),
		"brokerName":        b.Name,
		"brokerClusterName": "DefaultCluster",
		"brokerId":          "0",
		"namesrvAddr":       b.c.Namesrv(),
		"storePathRootDir":  b.store(),
		// Not all versions derive this path from the root directory.
		"storePathCommitLog":      filepath.Join(b.store(), "commitlog"),
		"mappedFileSizeCommitLog": strconv.Itoa(commitLogFileSize),
		"flushDiskType":           "ASYNC_FLUSH",
		// otherwise messages are deleted when the disk is 85% full
		"cleanFileForciblyEnable": "false",
		// This is the shortest allowed period, in milliseconds; the default is 30 s. A restarted
		// name server may be unaware of the broker for up to one period.
		"registerNameServerPeriod": "10000",
	} {
		b.conf[key] = value
	}
	if b.c.opts.SyncFlush {
		b.conf["flushDiskType"] = "SYNC_FLUSH"
	}
	if b.c.opts.Benchmark {
		delete(b.conf, "mappedFileSizeCommitLog")
	} else {
		b.reduceIdleCPU()
	}
	for key, value := range b.c.opts.BrokerConf {
		b.conf[key] = value
	}
}

// reduceIdleCPU lowers the CPU usage of an idle 5.x broker, which is otherwise 47% of one core
// during its first seconds.
//   - TransactionMetricsFlushService (before 5.5.1) spins until the first
//     transactionMetricFlushInterval has passed, which is 10 s by default. It writes a small file
//     after each interval, so a very short interval is expensive too.
//   - The timer wheel compares its 37 MB byte by byte every second, and polls with six threads.
//     rocketmqtt sends no timer messages.
func (b *Broker) reduceIdleCPU() {
	b.conf["transactionMetricFlushInterval"] = "250"
	b.conf["timerWheelEnable"] = strconv.FormatBool(b.c.opts.TimerWheel)
}

// Start is like Server.Start, but first removes empty consume queue files. A broker that is killed
// between creating such a file and setting its size leaves it empty, and a 4.9.7 broker then
// refuses to start ("length not matched message store config value").
func (b *Broker) Start() error {
	if err := removeEmpty(filepath.Join(b.store(), "consumequeue")); err != nil {
		return err
	}
	return b.Server.Start()
}

// Move gives a stopped broker a new address, as happens when a pod is restarted or a slave becomes
// the master. The broker keeps its name and its store.
func (b *Broker) Move() error {
	if b.Running() {
		return fmt.Errorf("move %s: still running", b.Name)
	}
	p, err := reservePorts()
	if err != nil {
		return err
	}
	b.oldPorts = append(b.oldPorts, b.ports)
	b.ports, b.Addr = p, p.addr(b.c.opts.host())
	b.Conf("listenPort", strconv.Itoa(p.listen()))
	return nil
}

// removeEmpty removes the empty files under dir. It is not an error if dir does not exist.
func removeEmpty(dir string) error {
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		info, err := d.Info()
		if err == nil && info.Size() == 0 {
			err = os.Remove(path)
		}
		return err
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (b *Broker) store() string { return filepath.Join(b.dir, "store") }
