package model

import (
	"cmp"
	"strings"
	"syscall"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
)

func (b *broker) fillDisk(s step) {
	p := b.node(s)
	usage, err := p.disk.GetDiskUsage("")
	b.w.must("measure the disk", err)
	limit := p.disk.Limit
	if s.has("quota") {
		limit = p.disk.Quota
		b.repairs = append(b.repairs, b.w.record(&b.quotas))
	}
	limit(min(int64(usage.UsedBytes)+int64(cmp.Or(s.number("free"), 3*mb)), b.diskSize))
	b.repairs = append(b.repairs, b.w.record(&b.faults, &b.fills), func() { p.disk.Limit(b.diskSize); p.disk.Quota(0) })
}

func (p *process) doom(s step) {
	if p.doomed == nil && !p.clustered {
		p.doomed = p.beginOutage()
		fault := crashfs.Fault{At: int64(max(s.number("operation"), 1))}
		if s.has("eio") {
			fault.Err, fault.Lasts = syscall.EIO, true
		}
		p.disk.Set(fault)
	} else {
		p.w.skip("the node has no log, or is already doomed")
	}
}

// reprieve cancels the power losses and disk errors that are scheduled.
func (b *broker) reprieve() {
	for _, p := range b.nodes {
		if p.disk.Failing() && !isClosed(p.exited) {
			p.mendDisk()
		}
		if p.doomed != nil {
			p.disk.Clear()
			p.doomed()
			p.doomed = nil
		}
	}
}

// lostPower is also true while the disk returns errors.
func (p *process) lostPower() bool { return p.disk.Crashed() || p.disk.Failing() }

// mendDisk ends the errors of a disk. The process must recover by itself, as from a crash.
func (p *process) mendDisk() {
	before := p.running.Load()
	p.uncounted = append(p.uncounted, span{p.counters.readAt, p.w.now() + outlastedErrors})
	p.w.sleep(outlastedErrors)
	p.disk.Clear()
	p.crashes = append(p.crashes, span{p.w.now() - outlastedErrors, p.w.now()})
	for began := p.w.now(); p.running.Load() == before && p.hasFailed(); p.w.sleep(pause) {
		if p.w.now()-began > time.Minute {
			p.w.abort("store not reopened", "the disk has been working since %v", began)
		}
	}
	if p.running.Load() != before { // otherwise, only optional files were affected
		p.counters = counters{readAt: p.w.now()}
		p.reloading.Store(0)
		p.stopHandler()
		p.runHandler()
	}
}

const outlastedErrors = 2500 * time.Millisecond

func (p *process) hasFailed() bool {
	page, _ := p.w.request(p.port+2, "GET", "/metrics", nil)
	return !strings.Contains(string(page), "rocketmqtt_store_failed 0")
}
