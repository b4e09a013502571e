package retained

import (
	"bytes"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// Version 0.3 would deliver any additional bytes of a record as part of the payload. The
// publisher is therefore kept where that version does not look: in the record's annotation in the
// log (view.Entry.Annotation), and under its own key in the view.
//
// After a rollback, that version replaces entries without updating their publishers. The value in
// the view thus begins with the position of the message to which it belongs.

// annotatedWill is a bit in the byte that may follow the names in an annotation.
const annotatedWill = 1

// AnnotationOf returns the annotation for the record of m. It is nil if the publisher is unknown.
func AnnotationOf(m *store.Message) []byte {
	b := Annotation(m.Publisher)
	if b != nil && m.IsClientWill() {
		b = append(b, annotatedWill)
	}
	return b
}

// Annotation is AnnotationOf for a message that p published, and that is not a will.
func Annotation(p store.Publisher) []byte {
	if p == (store.Publisher{}) {
		return nil
	}
	return view.AppendString(view.AppendString(make([]byte, 0, p.Size()+4), p.Client), p.User)
}

// parseAnnotation returns the zero values for a malformed annotation. It ignores trailing bytes, so
// that later versions can add fields.
func parseAnnotation(b []byte) (_ store.Publisher, isWill bool) {
	d := view.Decoder{B: b}
	p := store.NewPublisher(d.String(), d.String())
	if d.Err == nil {
		return p, len(d.B) > 0 && d.B[0]&annotatedWill != 0
	}
	return store.Publisher{}, false
}

func publisherKey(topic string) []byte { return append([]byte{keyPublisher}, topic...) }

// putPublisher stores the publisher of e, which has just replaced prev as its topic's entry. prev
// may be nil.
func (t *txn) putPublisher(prev, e *entry, annotation []byte) error {
	switch {
	case e.kind() == keyTombstone:
		return nil // txn.drop has removed the publisher together with the message
	case len(annotation) > 0:
		return t.Set(publisherKey(e.rec.Topic), append(positionKey(e.rec.Position), annotation...))
	case prev != nil && prev.rec.Position != e.rec.Position:
		return t.Delete(publisherKey(e.rec.Topic))
	}
	return nil
}

// annotationOf returns the annotation of a retained message, or nil if it has none.
func annotationOf(r pebble.Reader, rec *store.Record) ([]byte, error) {
	value, err := kv.Get(r, publisherKey(rec.Topic))
	if annotation, ok := bytes.CutPrefix(value, positionKey(rec.Position)); ok {
		return annotation, err
	}
	return nil, err
}

// AddPublishers implements store.Retained.
func (v *View) AddPublishers(recs []store.Record) error {
	done, err := v.keeper.Use()
	if err != nil {
		return err
	}
	defer done()
	for i := range recs {
		annotation, err := annotationOf(v.db, &recs[i])
		if err != nil {
			return err
		}
		recs[i].Publisher, recs[i].Will = parseAnnotation(annotation)
	}
	return nil
}
