package config

import (
	"strings"
	"testing"
)

func TestSizesFollowMemoryLimit(t *testing.T) {
	sizes := func(set ...string) [5]int64 {
		c, _ := mustLoad(t, Options{Set: set})
		return [5]int64{
			c.Store.MaxCatchUpBytes >> 20, c.Console.TopicTreeBytes >> 20, c.Store.MaxMemoryBytes >> 20,
			c.RocketMQ.MaxPendingBytes >> 20, c.RocketMQ.MaxRecentBytes >> 20,
		}
	}
	for want, set := range map[[5]int64][]string{
		{128, 160, 256, 64, 64}: {"memoryLimit=8GB"},
		{4, 4, 30, 4, 2}:        {"memoryLimit=128MB"},
		{20, 0, 30, 4, 2}:       {"memoryLimit=128MB", "maxCatchUpBytes=20MB", "maxTopicTreeBytes=0"},
	} {
		if got := sizes(set...); got != want {
			t.Errorf("%s: %v MB, want %v", set, got, want)
		}
	}
}

func TestPacketLimitFollowsMemoryLimit(t *testing.T) {
	for set, want := range map[string]int{
		"memoryLimit=64MB":                                           2 << 20,
		"memoryLimit=100MB":                                          3200 << 10,
		"memoryLimit=512MB":                                          16 << 20,
		"memoryLimit=2GB":                                            64 << 20,
		"memoryLimit=64GB":                                           64 << 20,
		"memoryLimit=64GB retentionBytes=10GB":                       64 << 20,
		"memoryLimit=64MB NAMESRV_ADDR=127.0.0.1:9876":               1 << 20,
		"memoryLimit=171MB NAMESRV_ADDR=127.0.0.1:9876":              2 << 20,
		"memoryLimit=242MB NAMESRV_ADDR=127.0.0.1:9876":              3 << 20,
		"memoryLimit=64GB NAMESRV_ADDR=127.0.0.1:9876":               4032 << 10,
		"persistence=false maxMemoryStoreBytes=32MB memoryLimit=2GB": 8 << 20,
		"memoryLimit=1GB segmentSize=2MB":                            1 << 20,
		"memoryLimit=1GB retentionBytes=8MB":                         2 << 20,
		"memoryLimit=1GB maxPacketSizeInByte=64KB":                   64 << 10,
		"memoryLimit=128MB maxPacketSizeInByte=16MB":                 16 << 20,
	} {
		if c, r := mustLoad(t, Options{Set: strings.Fields(set)}); c.Connections.MaxPacket != want || len(r.Warnings) > 0 {
			t.Errorf("%s: %d bytes, want %d; warnings %q", set, c.Connections.MaxPacket, want, r.Warnings)
		}
	}
}

func TestSizesThatExceedMemoryLimit(t *testing.T) {
	for _, set := range []string{"maxTopicTreeBytes=160MB", "maxPacketSizeInByte=64MB"} {
		_, report := mustLoad(t, Options{Set: []string{"memoryLimit=128MB", set}})
		if len(report.Warnings) != 1 || !strings.Contains(report.Warnings[0], "memoryLimit") {
			t.Errorf("%s: warnings %q", set, report.Warnings)
		}
	}
}
