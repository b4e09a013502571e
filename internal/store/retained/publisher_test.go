package retained

import (
	"fmt"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// annotationOfAnn is a sample of the stored format.
const annotationOfAnn = "\x06pump-7\x03ann"

func (w *world) appendAnnotated(rec []byte, annotation string) {
	w.append(rec)
	w.log[len(w.log)-1].Annotation = []byte(annotation)
}

func (w *world) wantPublishers(v *View, want string) {
	w.t.Helper()
	recs, _, err := w.read(v).Find("#", "", 1000)
	check(w.t, err)
	check(w.t, v.AddPublishers(recs))
	got := ""
	for _, rec := range recs {
		got += fmt.Sprint(rec.Topic, rec.Publisher)
	}
	if got != want {
		w.t.Errorf("publishers = %q, want %q", got, want)
	}
}

// A publisher stays with its own message while nodes of both versions write and rewrite records.
func TestPublisherBesideOlderNodes(t *testing.T) {
	if got := Annotation(store.Publisher{Client: "pump-7", User: "ann"}); string(got) != annotationOfAnn {
		t.Errorf("the annotation is %q", got)
	}
	w := newWorld(t)
	v := w.node(Options{})
	a := w.rec("a", "1", 1, 1)
	w.appendAnnotated(a, annotationOfAnn)
	w.appendAnnotated(w.rec("b", "1", 1, 2), annotationOfAnn)
	w.appendAnnotated(w.rec("c", "1", 1, 3), annotationOfAnn[:9])
	w.appendAnnotated(w.rec("a", "older", 1, 0), "\x05other\x00")
	w.wantPublishers(v, "a{pump-7 ann}b{pump-7 ann}c{ }")

	w.append(rewritten(a), w.rec("b", "2", 1, 4)) // by an older node
	w.wantPublishers(v, "a{pump-7 ann}b{ }c{ }")
	if stale := storedKeys(t, v, publisherKey("b")...); len(stale) > 0 {
		t.Errorf("the publisher of a replaced message is still stored: %q", stale)
	}

	recs, _, err := v.Renew("", &RenewOptions{Queues: []view.RefreshCutoff{{Before: w.now + 1}}, Chosen: func(string) bool { return true }})
	check(t, err)
	w.log = nil
	for _, rec := range recs {
		w.appendAnnotated(rec.Data, string(rec.Annotation))
	}
	late := w.node(Options{})
	w.wantPublishers(late, "a{pump-7 ann}b{ }c{ }")

	w.appendAnnotated(w.rec("a", "", 1, 5), annotationOfAnn)
	w.wantPublishers(late, "b{ }c{ }")
	if value, err := kv.Get(late.db, publisherKey("a")); value != nil || err != nil {
		t.Errorf("a deleted message still has the publisher %q, %v", value, err)
	}
}

// After a rollback, the view can have the publisher of a message that has been replaced.
func TestStalePublisherIsIgnored(t *testing.T) {
	w := newWorld(t)
	v := w.node(Options{})
	w.append(w.rec("a", "2", 1, 2))
	check(t, w.read(v).write(0, func(t *txn) error {
		return t.Set(publisherKey("a"), append(positionKey(store.Position{Queue: 1, Offset: 1}), annotationOfAnn...))
	}))
	w.wantPublishers(v, "a{ }")
}

func TestAnnotationMarksAWill(t *testing.T) {
	by := store.Publisher{Client: "pump-7", User: "ann"}
	for want, m := range map[string]store.Message{
		annotationOfAnn:          {Publisher: by},
		annotationOfAnn + "\x01": {Publisher: by, Client: "pump-7", Will: true},
	} {
		got := AnnotationOf(&m)
		if parsed, isWill := parseAnnotation(got); string(got) != want || parsed != by || isWill != m.Will {
			t.Errorf("the annotation %q is read as %v, %v, want %q", got, parsed, isWill, want)
		}
	}
}
