package dynsec

import (
	"errors"
	"strings"
	"testing"
)

func TestEntriesAreLimited(t *testing.T) {
	// The repeated name and the invalid byte must not end the count, because the parser takes both.
	list := func(n int) []byte {
		return []byte("{\"a\":\"\xff\",\"a\":[]," + `"clients":[` + strings.Repeat("0,", n-1) + "{}]}")
	}
	if err := checkEntries(list(maxEntries)); err != nil {
		t.Error(err)
	}
	if _, err := Convert(list(maxEntries + 1)); !errors.Is(err, ErrTooLarge) {
		t.Errorf("got %v", err)
	}
}
