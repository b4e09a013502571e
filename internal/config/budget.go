package config

import (
	"github.com/rocketmqtt/rocketmqtt/internal/base/descriptors"
	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
)

// MemoryBudget returns the shares of memoryLimit. Where a key exists for a share, its field applies
// instead.
func (c *Config) MemoryBudget() memory.Budget {
	b := memory.Divide(c.Process.MemoryLimit)
	if c.Store.Type != StoreRocketMQ {
		b.Input = b.Uploads
	}
	return b
}

// completeMemory derives memoryLimit from the machine, and the sizes that are not set from
// memoryLimit.
func (l *loader) completeMemory() {
	c := l.config
	size := func(n int64) string { return formatWithUnit(n, sizeUnits()) }
	if !l.isSet("memoryLimit") {
		limit, source := memory.DefaultLimit()
		if limit < memory.MinLimit {
			l.warn("memoryLimit would be %s (%s), but the broker needs up to %s under load", size(limit), source, size(memory.MinLimit))
		}
		c.Process.MemoryLimit, l.reasons["memoryLimit"] = max(limit, memory.MinLimit), "default: "+source
	}
	b := c.MemoryBudget()
	for _, k := range []struct {
		name  string
		field *int64
		share int64
	}{
		{"maxCatchUpBytes", &c.Store.MaxCatchUpBytes, b.CatchUp},
		{"maxTopicTreeBytes", &c.Console.TopicTreeBytes, b.TopicTree},
		{"maxMemoryStoreBytes", &c.Store.MaxMemoryBytes, b.MemoryStore},
		{"maxPendingBytes", &c.RocketMQ.MaxPendingBytes, b.Pending},
		{"maxRecentBytes", &c.RocketMQ.MaxRecentBytes, b.Tails},
	} {
		if !l.isSet(k.name) {
			*k.field, l.reasons[k.name] = k.share, "default: a share of memoryLimit"
		} else if *k.field > b.Heap/2 {
			l.warn("%s=%s leaves too little of memoryLimit=%s for the rest of the broker", l.withSource(k.name), size(*k.field),
				size(c.Process.MemoryLimit))
		}
	}
	const noPacketLimit = 1<<28 - 1
	c.Connections.MaxPacketIsDirective = l.isDirective("maxPacketSizeInByte") && c.Connections.MaxPacket < noPacketLimit
	if !l.isSet("maxPacketSizeInByte") {
		l.derivePacketLimit(&b)
	} else if int64(c.Connections.MaxPacket) > b.Packet && c.Connections.MaxPacket < noPacketLimit {
		l.warn("%s=%d: packets larger than %s are rejected, because memoryLimit is %s", l.withSource("maxPacketSizeInByte"),
			c.Connections.MaxPacket, size(b.Packet), size(c.Process.MemoryLimit))
	}
}

// derivePacketLimit sets the default of maxPacketSizeInByte.
func (l *loader) derivePacketLimit(b *memory.Budget) {
	const least = 1 << 20
	c := l.config
	limit, reason := b.DefaultPacket, "a share of memoryLimit"
	lower := func(to int64, why string) {
		if to < limit {
			limit, reason = max(to, least), why
		}
	}
	if c.Store.Type == StoreRocketMQ {
		limit = b.ClusterPacket
		lower(maxRocketMQPayload, "the most that RocketMQ accepts")
	} else if !c.Store.Persistence {
		lower(c.Store.MaxMemoryBytes/4, "a quarter of maxMemoryStoreBytes")
	}
	if segment, planned := l.plannedSegment(); planned {
		lower(segment/2, "limited by segmentSize and retentionBytes")
	}
	c.Connections.MaxPacket, l.reasons["maxPacketSizeInByte"] = int(limit), "default: "+reason
}

// completeHookConnections keeps the connections to HTTP servers from using up the file descriptors.
func (l *loader) completeHookConnections() {
	const name = "httpMaxConnections"
	n, limit := &l.config.HTTP.MaxConnections, descriptors.Limit()
	switch share := descriptors.Divide(limit).Hook; {
	case !l.isSet(name) && share < *n:
		*n, l.reasons[name] = share, "default: the open file limit is low"
	case uint64(*n) > limit/4:
		l.warn("%s=%d is lowered to a quarter of the open file limit, which is %d", l.withSource(name), *n, limit)
		*n, l.reasons[name] = int(limit/4), "a quarter of the open file limit"
	}
}
