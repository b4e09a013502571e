package sessionlog

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// fileLog is a session log stored in one file per queue, so that a very large log does not affect
// the memory measurements. Each message consists of its offset, store time, body length and body.
// The body holds records in the format that store/rocketmq writes.
type fileLog struct {
	tb     testing.TB
	queues []fileQueue

	seq           uint64
	sessions      []recordRef // the last record of each session
	lastHeartbeat [replayQueues]recordRef
}

// recordRef is the offset and store time of a record.
type recordRef struct{ at, time int64 }

type fileQueue struct {
	starts []int64 // file position of every indexEvery-th message
	w      *bufio.Writer
	file   *os.File
	next   int64
	time   int64
	body   []byte // body of the message being built
	n      int    // number of records in body
	bytes  int64
}

const (
	indexEvery   = 32
	replayNode   = 77
	replayQueues = 8
	// replayRecords is the average number of records per message when many clients write at once.
	replayRecords = 4
	replayBegin   = 1_800_000_000_000 // Unix milliseconds
)

func newFileLog(tb testing.TB) *fileLog {
	tb.Helper()
	dir := tb.TempDir()
	l := &fileLog{tb: tb, queues: make([]fileQueue, replayQueues)}
	for q := range l.queues {
		qu := &l.queues[q]
		qu.time, l.lastHeartbeat[q].at = replayBegin, none
		f, err := os.Create(filepath.Join(dir, fmt.Sprint(q)))
		if err != nil {
			tb.Fatal(err)
		}
		tb.Cleanup(func() { _ = f.Close() })
		qu.file, qu.w = f, bufio.NewWriterSize(f, 1<<18)
	}
	return l
}

// add appends a record and returns its offset and store time.
func (l *fileLog) add(q int, record []byte) (offset, time int64) {
	qu := &l.queues[q]
	qu.body = view.AppendBytes(qu.body, record)
	offset, time = qu.next, qu.time
	qu.n++
	if qu.n == replayRecords {
		l.end(q)
	}
	return offset, time
}

// end writes the message that is being built.
func (l *fileLog) end(q int) {
	qu := &l.queues[q]
	if qu.n == 0 {
		return
	}
	if qu.next%indexEvery == 0 {
		qu.starts = append(qu.starts, qu.bytes)
	}
	var head [20]byte
	binary.BigEndian.PutUint64(head[:], uint64(qu.next))
	binary.BigEndian.PutUint64(head[8:], uint64(qu.time))
	binary.BigEndian.PutUint32(head[16:], uint32(len(qu.body)))
	_, _ = qu.w.Write(head[:])
	if _, err := qu.w.Write(qu.body); err != nil {
		l.tb.Error(err)
	}
	qu.bytes += int64(len(qu.body) + len(head))
	qu.next++
	qu.time++
	qu.n, qu.body = 0, qu.body[:0]
}

// Append implements Log.
func (l *fileLog) Append(q int, record []byte) { l.add(q, record) }

// Unavailable implements Log.
func (l *fileLog) Unavailable(int) error { return nil }

// flush makes everything readable, and returns the size of the log.
func (l *fileLog) flush() (bytes int64) {
	for q := range l.queues {
		l.end(q)
		if err := l.queues[q].w.Flush(); err != nil {
			l.tb.Fatal(err)
		}
		bytes += l.queues[q].bytes
	}
	return bytes
}

// write appends a record from replayNode as a separate message, and updates base to refer to it.
func (l *fileLog) write(q int, k kind, key string, base *recordRef, body []byte) {
	l.seq++
	r := record{kind: k, node: replayNode, seq: l.seq, base: base.at, baseTime: base.time, key: key, body: body}
	if k == kindHeartbeat {
		r.baseTime = 0
	}
	base.at, base.time = l.add(q, r.append(nil))
	l.end(q)
}

// fill writes the given number of sessions. Each connects, subscribes to two filters on two topics
// with 8 queues each, and disconnects.
func (l *fileLog) fill(sessions int) {
	for i := range sessions {
		key := replayClient(i)
		l.sessions = append(l.sessions, recordRef{at: none})
		subscribe := view.AppendBytes(nil, replaySubscribe(key, "devices/"+key+"/#", i))
		l.reconnect(i, view.AppendBytes(subscribe, replaySubscribe(key, "fleet/news/+", i)))
		for q := 0; i%1000 == 0 && q < replayQueues; q++ {
			body := binary.AppendVarint(view.AppendPositions(nil, replayPositions(i)), int64(store.CurrentVersion))
			l.write(q, kindHeartbeat, "", &l.lastHeartbeat[q], (&announcement{latest: none}).append(body))
		}
	}
}

// reconnect writes the connect and disconnect records of session i. If changes is not nil, it
// writes a changes record with that body between them.
func (l *fileLog) reconnect(i int, changes []byte) {
	const expiry = 7 * 86400
	key, last := replayClient(i), &l.sessions[i]
	q, at := QueueOf(key, replayQueues), replayPositions(int(l.seq))
	l.write(q, kindConnect, key, last,
		view.AppendChange(nil, &store.Change{Kind: store.Connect, Client: key, Principal: "fleet", Expiry: expiry}))
	if changes != nil {
		l.write(q, kindChanges, key, last, changes)
	}
	l.write(q, kindChanges, key, last, view.AppendBytes(nil, view.AppendChange(nil, &store.Change{
		Kind: store.Detach, Client: key, Expiry: expiry, ExpiresAt: last.time + expiry*1000, Cursor: at, SentUpTo: at,
	})))
}

// heartbeats writes the log of an idle cluster: count heartbeats from each node to each queue. Each
// is a separate message and carries no positions.
func (l *fileLog) heartbeats(nodes, count int) {
	for q := range l.queues {
		l.queues[q].time = replayBegin
		last := make([]int64, nodes)
		for i := range count {
			for n := range last {
				r := record{kind: kindHeartbeat, node: uint64(q*nodes + n + 1), seq: uint64(i + 1), base: last[n]}
				if i == 0 {
					r.base = none
				}
				last[n], _ = l.add(q, r.append(nil))
				l.end(q)
			}
		}
	}
}

// the multiplier scrambles the order
func replayClient(i int) string { return fmt.Sprintf("vehicle-%08x", uint32(i)*2654435761) }

func replaySubscribe(client, filter string, i int) []byte {
	return view.AppendChange(nil, &store.Change{Kind: store.Subscribe, Client: client, Subscription: store.Subscription{
		Filter: filter, QoS: 1, Start: replayPositions(i)[:8], Since: replayBegin + int64(i),
	}})
}

// replayPositions returns a position in each queue of two topics.
func replayPositions(i int) []store.Position {
	v := make([]store.Position, 16)
	for k := range v {
		v[k] = store.Position{Queue: store.Queue(uint64(k+1) * 0x9E3779B97F4A7C15), Offset: int64(i)*40 + int64(k*977)}
	}
	return v
}

// read lets c read queue q to its end, in batches of indexEvery messages.
func (l *fileLog) read(c *Core, q int) error {
	qu := &l.queues[q]
	for next, _ := c.Next(q); next < qu.next; next, _ = c.Next(q) {
		block, end := int(next/indexEvery), qu.bytes
		if block+1 < len(qu.starts) {
			end = qu.starts[block+1]
		}
		b := make([]byte, end-qu.starts[block])
		if _, err := qu.file.ReadAt(b, qu.starts[block]); err != nil {
			return err
		}
		var entries []Entry
		var offset int64
		for len(b) > 0 {
			offset = int64(binary.BigEndian.Uint64(b))
			at, size := int64(binary.BigEndian.Uint64(b[8:])), binary.BigEndian.Uint32(b[16:])
			for d := newDecoder(b[20:][:size]); len(d.B) > 0 && offset >= next; {
				entries = append(entries, Entry{Offset: offset, Time: at, Data: d.Bytes()})
			}
			b = b[20+size:]
		}
		if err := c.Read(q, entries, offset+1, []byte("{}")); err != nil {
			return err
		}
	}
	return nil
}
