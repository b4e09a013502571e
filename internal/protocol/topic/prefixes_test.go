package topic

import (
	"errors"
	"strings"
	"testing"
)

func TestParseFilter(t *testing.T) {
	for _, c := range []struct {
		filter       string
		queue        bool
		group, inner string
		err          error
	}{
		{"$queue/a/#", true, "$queue", "a/#", nil},
		{"$queue/a/#", false, "", "$queue/a/#", nil},
		{"$queue//a", true, "$queue", "/a", nil},
		{"$queue", true, "", "$queue", nil},
		{"$queues/a", true, "", "$queues/a", nil},
		{"$share/$queue/a", true, "$queue", "a", nil},
		{"$share/g/$queue/a", false, "g", "$queue/a", nil},
		{"$queue/", true, "", "", ErrShareFilter},
		{"$queue/$queue/a", true, "", "", ErrQueueNested},
		{"$share/g/$queue/a", true, "", "", ErrQueueNested},
		{"$queue/$share/g/a", true, "", "", ErrShareNested},
	} {
		group, inner, shared, err := ParseFilter(c.filter, c.queue)
		if group != c.group || inner != c.inner || shared != (c.group != "") || !errors.Is(err, c.err) {
			t.Errorf("ParseFilter(%q, %v) = %q, %q, %v, %v", c.filter, c.queue, group, inner, shared, err)
		}
	}
}

func FuzzParseDelayed(f *testing.F) {
	for _, seed := range []string{"15/a/b", "0//", "-1/a", "/a", "1", "1.5/a", "99999999999999999999/a", "1/$delayed/1/a"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, rest string) {
		_, inner, err := ParseDelayed("$delayed/" + rest)
		if err == nil && (inner == "" || IsDelayed(inner) || rest[strings.IndexByte(rest, '/')+1:] != inner) {
			t.Errorf("the topic in %q is %q", rest, inner)
		}
	})
}
