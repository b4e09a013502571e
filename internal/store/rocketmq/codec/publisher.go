package codec

import (
	"strings"
	"unicode/utf8"
	"unsafe"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// The properties that name the publisher. ApsaraMQ and the Java proxy also use the name clientId.
const (
	propClientID = "clientId"
	propUserName = "mqttUser"
)

// publisherRoom is the number of bytes by which the publisher may exceed MaxProperties. It keeps
// the names of a typical client from reducing the room for the topic and the MQTT 5 properties.
const publisherRoom = 200

// putPublisher appends the names that are not empty.
func (e *Encoder) putPublisher(p store.Publisher) {
	if p.Client != "" {
		e.putString(propClientID, propClientID+inBase64, p.Client)
	}
	if p.User != "" {
		e.putString(propUserName, propUserName+inBase64, p.User)
	}
}

// putString is like putText, for a string.
func (e *Encoder) putString(name, name64, value string) {
	if value == "" || strings.IndexByte(value, 1) >= 0 || strings.IndexByte(value, 2) >= 0 || !utf8.ValidString(value) {
		e.putBase64(name64, []byte(value))
		return
	}
	putPlain(e, name, value)
}

// fieldOfPublisher is separate from field, because these names have no special meaning in the
// message of an application.
func (f *fields) fieldOfPublisher(name []byte) *[]byte {
	switch string(name) {
	case propClientID:
		return &f.client
	case propClientID + inBase64:
		return &f.client64
	case propUserName:
		return &f.userName
	case propUserName + inBase64:
		return &f.userName64
	}
	return nil
}

// readPublisher returns the publisher of a message that a node wrote. Other producers may set the
// same properties, but no node has authenticated those names.
func (d *Decoder) readPublisher(f *fields) store.Publisher {
	if f.node == nil {
		return store.Publisher{}
	}
	return store.NewPublisher(d.readName(f.client, f.client64), d.readName(f.userName, f.userName64))
}

// readName returns a name that is stored as text or as base64. Text aliases the message, which
// never changes.
func (d *Decoder) readName(text, encoded []byte) string {
	if encoded != nil {
		return string(d.readValue(text, encoded))
	}
	return unsafe.String(unsafe.SliceData(text), len(text))
}
