package main

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
)

// The scenarios on which the estimates are based.
const (
	baseStart   = "start"
	baseQoS0    = "qos0-4to4"
	baseQoS1    = "qos1-4to4"
	baseDevices = "devices"
	basePuback  = "puback"
	baseConnect = "storm"
)

func baseScenarios() []string {
	return []string{baseStart, baseQoS0, baseQoS1, baseDevices, basePuback, baseConnect}
}

// storedMessages is large enough that space which the log allocates ahead hardly counts.
const storedMessages = 1_000_000

// measureBase measures the inputs of the estimates.
func (b *bench) measureBase(c *capacity, k peer.Kind) (err error) {
	c.base = map[string]*outcome{}
	try := b.newRound([]peer.Kind{k})
	for _, name := range baseScenarios() {
		s := matching(name)[0]
		c.base[name], err = try(s, k)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		b.progressf("%s: %s %s, stolen %s", name, number(c.base[name].value), s.unit.name, percent(c.base[name].stolen))
	}

	c.disk.syncLatency = c.machine.fsync.Quantile(0.5)
	c.disk.writeRate, err = syncedWriteRate(b.base, b.measure)
	if err != nil {
		return fmt.Errorf("measure the disk's write rate: %w", err)
	}
	c.storedBytes, err = b.measureStoredBytes(k)
	return err
}

// measureStoredBytes returns the disk space that one message takes.
func (b *bench) measureStoredBytes(k peer.Kind) (_ float64, err error) {
	p, err := peer.Start(k, b.programs, b.base)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, p.Discard()) }()
	n := b.size(storedMessages)
	_, err = addMessages(b, p, n)
	if err := errors.Join(err, p.Shutdown()); err != nil {
		return 0, fmt.Errorf("fill the log: %w", err)
	}

	var size int64
	err = filepath.Walk(p.DataDir(), func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			size += info.Size()
		}
		return err
	})
	return float64(size) / float64(n), err
}
