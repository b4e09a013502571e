package systemlog

import (
	"fmt"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// annotationsSample is the stored form of the annotations "a", none and "bc".
const annotationsSample = "mqttAnnotations\x01AWEAAmJj\x02"

func TestAnnotations(t *testing.T) {
	props, err := appendAnnotations(nil, []Record{{Annotation: []byte("a")}, {}, {Annotation: []byte("bc")}})
	if string(props) != annotationsSample || err != nil {
		t.Errorf("the properties are %q, %v", props, err)
	}
	if props, err := appendAnnotations(nil, make([]Record, 3)); props != nil || err != nil {
		t.Errorf("records without annotations have the properties %q, %v", props, err)
	}
	for n, want := range map[int]string{2: "[][]", 3: "[a][][bc]", 4: "[][][][]"} {
		entries, got := make([]view.Entry, n), ""
		annotate(entries, props)
		for _, e := range entries {
			got += fmt.Sprintf("[%s]", e.Annotation)
		}
		if got != want {
			t.Errorf("%d entries have the annotations %s, want %s", n, got, want)
		}
	}
}

// Any property either annotates the entries or is ignored.
func FuzzAnnotate(f *testing.F) {
	f.Add([]byte(annotationsSample), uint8(3))
	f.Add([]byte("mqttAnnotations\x01/w==\x02"), uint8(0))
	f.Fuzz(func(t *testing.T, props []byte, n uint8) {
		entries, size := make([]view.Entry, n), 0
		annotate(entries, props)
		for _, e := range entries {
			size += len(e.Annotation)
		}
		if size > len(props) {
			t.Errorf("%d bytes of annotations came from %d bytes", size, len(props))
		}
	})
}
