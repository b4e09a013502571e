package mosquittodb

import (
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/exportfile"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// Errors that are caused by the contents of a file wrap one of these.
var (
	ErrInvalid = errors.New("not a valid mosquitto.db")
	// ErrIncomplete means that the file probably lacks chunks at its end, or mosquitto's last
	// changes; see Options.Incomplete.
	ErrIncomplete = errors.New("the mosquitto.db seems to be incomplete")
)

// database indexes a file. It holds everything except the contents of the messages, which is much
// less than mosquitto held in memory.
type database struct {
	file    *io.SectionReader
	version uint32
	sum     []byte // SHA-256 of the file

	hasConfig     bool
	autosave      bool   // mosquitto did not write the file on shutdown
	lastChunk     uint32 // its type
	messages      map[storeID]*location
	clients       []*client // in file order
	byID          map[string]*client
	subscriptions int
	retained      map[string]storeID // by topic
	cleared       map[string]bool    // the topics of empty messages with RETAIN
	staleUser     string             // see addClient
	unknownChunks []uint32           // the types, at most maxUnknownChunks
}

const maxUnknownChunks = 100

// bridgePrefix starts the default client ID of a bridge's local session.
const bridgePrefix = "local."

// location says where a message's chunk is, and has the fields that the checks need.
type location struct {
	topic      string
	offset     int64
	size       int32
	retain     bool
	referenced bool
}

type client struct {
	clientChunk
	subscriptions []exportfile.Subscription
	deliveries    []delivery
}

// scan reads and validates the whole file.
func scan(file *io.SectionReader) (*database, error) {
	db := &database{
		file: file, messages: map[storeID]*location{}, byID: map[string]*client{}, retained: map[string]storeID{},
		cleared: map[string]bool{},
	}
	sum := sha256.New()
	in := bufio.NewReaderSize(io.TeeReader(io.NewSectionReader(file, 0, file.Size()), sum), 64<<10)
	header, err := in.Peek(headerSize)
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return nil, err
	case !Matches(header):
		return nil, fmt.Errorf("%w: it does not begin with mosquitto's header", ErrInvalid)
	case err != nil:
		return nil, truncated(file.Size())
	}
	db.version = binary.BigEndian.Uint32(header[headerSize-4:])
	if db.version < oldestVersion || db.version > newestVersion {
		return nil, fmt.Errorf("%w: it has database version %d, and only versions %d to %d are supported",
			ErrInvalid, db.version, oldestVersion, newestVersion)
	}
	_, _ = in.Discard(headerSize) // Peek has buffered these bytes
	if err := db.readChunks(in); err != nil {
		return nil, err
	}
	db.sum = sum.Sum(nil)
	return db, nil
}

func truncated(size int64) error {
	return fmt.Errorf("%w: it is truncated after %d bytes; stop mosquitto, and copy the file again", ErrInvalid, size)
}

func (db *database) readChunks(in io.Reader) error {
	typeSize := 4
	if db.version < structVersion {
		typeSize = 2
	}
	head, end := make([]byte, typeSize+4), db.file.Size()
	var body []byte
	for at := int64(headerSize); at < end; at += int64(len(body)) {
		at += int64(len(head))
		if at > end {
			return truncated(end)
		}
		if _, err := io.ReadFull(in, head); err != nil {
			return err
		}
		d := decoder{b: head}
		kind, size := d.number(typeSize), int64(d.number(4))
		switch {
		case size > maxChunk || kind == 0: // a crash can leave zeros at the end of a file
			return fmt.Errorf("%w: the chunk at byte %d is damaged", ErrInvalid, at)
		case at+size > end:
			return truncated(end)
		}
		body = append(body[:0], make([]byte, size)...)
		if _, err := io.ReadFull(in, body); err != nil {
			return err
		}
		if err := db.addChunk(kind, at, body); err != nil {
			return fmt.Errorf("%w: the chunk at byte %d is damaged: %w", ErrInvalid, at, err)
		}
	}
	if !db.hasConfig { // mosquitto always writes this chunk first
		return truncated(end)
	}
	return nil
}

func (db *database) addChunk(kind uint32, at int64, body []byte) error {
	d := decoder{b: body, version: db.version}
	db.lastChunk = kind
	switch kind {
	case chunkConfig:
		db.hasConfig, db.autosave = true, d.isAutosave()
	case chunkMessage:
		m := d.message()
		db.messages[m.id] = &location{topic: m.topic, offset: at, size: int32(len(body)), retain: m.retain && len(m.payload) > 0}
		if m.retain && len(m.payload) == 0 {
			db.cleared[m.topic] = true
		}
	case chunkClient:
		db.addClient(d.client())
	case chunkClientMessage:
		id, m := d.delivery()
		c := db.client(id)
		c.deliveries = append(c.deliveries, m)
		if l := db.messages[m.id]; l != nil {
			l.referenced = true
		}
	case chunkSubscription:
		s := d.subscription()
		c := db.client(s.client)
		c.subscriptions = append(c.subscriptions, exportfile.Subscription{
			Filter: s.filter, QoS: s.qos, ID: s.id, NoLocal: s.options&0x04 != 0, RetainAsPublished: s.options&0x08 != 0,
		})
		db.subscriptions++
	case chunkRetained:
		id := d.id()
		if l := db.messages[id]; l != nil {
			l.referenced, db.retained[l.topic] = true, id
		}
	default:
		if len(db.unknownChunks) < maxUnknownChunks {
			db.unknownChunks = append(db.unknownChunks, kind)
		}
	}
	return d.err
}

// addClient adds a client, and discards a user name that cannot be trusted.
//
// mosquitto 2.0.11 and earlier reuse one struct for all clients. An anonymous client that follows a
// named one gets that client's name pointer, with a length whose bytes have been swapped, so its
// name continues with a NUL byte and whatever follows in memory. The next anonymous client has the
// bytes swapped back, and gets exactly the other client's name.
func (db *database) addClient(c clientChunk) {
	name, _, overrun := strings.Cut(c.user, "\x00")
	if overrun || !exportfile.ValidString(name) || name == db.staleUser {
		c.user = ""
	}
	db.staleUser = ""
	if overrun {
		db.staleUser = name
	}
	db.client(c.id).clientChunk = c
}

// forgetRepeatedUsers discards the user names that several clients have. Once mosquitto has loaded
// a file with the fault that addClient describes, an anonymous client has another one's name for
// good, and would be refused its own session.
func (db *database) forgetRepeatedUsers() {
	count := map[string]int{}
	for _, c := range db.clients {
		count[c.user]++
	}
	for _, c := range db.clients {
		if count[c.user] > 1 {
			c.user = ""
		}
	}
}

// client returns the client with the given ID, and adds it if necessary.
func (db *database) client(id string) *client {
	c := db.byID[id]
	if c == nil {
		c = &client{clientChunk: clientChunk{id: id}}
		db.byID[id], db.clients = c, append(db.clients, c)
	}
	return c
}

func (db *database) read(l *location) (message, error) {
	d := decoder{b: make([]byte, l.size), version: db.version}
	if n, err := db.file.ReadAt(d.b, l.offset); n < len(d.b) {
		return message{}, err
	}
	m := d.message()
	return m, d.err
}

// checkComplete looks for signs that the file was cut between two chunks. The format has no
// trailer, but mosquitto stores only messages that something refers to, and the references come
// last. The exception is a message that was on its way to a client with a clean session.
func (db *database) checkComplete() error {
	// An import never replaces anything, so a newer file could not correct an outdated one.
	if db.autosave {
		return fmt.Errorf("%w: mosquitto wrote it while running, and not on shutdown, so it lacks any later changes", ErrIncomplete)
	}
	// The local session of a bridge that only receives has no subscriptions.
	hasDevices := slices.ContainsFunc(db.clients, func(c *client) bool { return !strings.HasPrefix(c.id, bridgePrefix) })
	if (len(db.messages) > 0 || hasDevices) && db.subscriptions == 0 && len(db.retained) == 0 {
		return fmt.Errorf("%w: it has messages or sessions, but neither subscriptions nor retained topics", ErrIncomplete)
	}
	// mosquitto 2.0 writes all subscriptions before the first retained topic. Earlier releases mix
	// them.
	if db.version < newestVersion || db.lastChunk != chunkRetained {
		for _, c := range db.clients {
			if name := db.findUnsubscribed(c); name != "" {
				return fmt.Errorf("%w: the client %.80q has messages queued on %.80q but no subscription", ErrIncomplete, c.id, name)
			}
		}
	}
	missing := 0
	for _, l := range db.messages {
		if _, found := db.retained[l.topic]; l.retain && !l.referenced && !found {
			missing++
		}
	}
	if missing > 0 {
		return fmt.Errorf("%w: the list of retained topics at its end lacks %d of its retained messages", ErrIncomplete, missing)
	}
	return nil
}

// findUnsubscribed returns the topic of a message that is queued for c although none of its
// subscriptions matches, or "" if there is none.
func (db *database) findUnsubscribed(c *client) string {
	filters := topic.NewTrie[bool]()
	for _, s := range c.subscriptions {
		if _, filter, _, err := topic.ParseShare(s.Filter); err == nil && topic.ValidFilter(filter) {
			filters.Update(filter, func(bool, bool) (bool, bool) { return true, true })
		}
	}
	for _, d := range c.deliveries {
		if l := db.messages[d.id]; l != nil && !d.incoming && d.state == stateQueued && len(filters.MatchAppend(nil, l.topic)) == 0 {
			return l.topic
		}
	}
	return ""
}

// lacksSubscriptions reports whether the client has queued messages but no subscription.
func (c *client) lacksSubscriptions() bool {
	return len(c.subscriptions) == 0 && slices.ContainsFunc(c.deliveries,
		func(d delivery) bool { return !d.incoming && d.state == stateQueued })
}
