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

func TestSizesThatExceedMemoryLimit(t *testing.T) {
	for _, set := range []string{"maxTopicTreeBytes=160MB", "maxPacketSizeInByte=64MB"} {
		_, report := mustLoad(t, Options{Set: []string{"memoryLimit=128MB", set}})
		if len(report.Warnings) != 1 || !strings.Contains(report.Warnings[0], "memoryLimit") {
			t.Errorf("%s: warnings %q", set, report.Warnings)
		}
	}
}
