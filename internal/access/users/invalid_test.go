package users

import (
	"errors"
	"testing"
)

func TestDetail(t *testing.T) {
	const want = "the user name $bridge is reserved"
	err := (&Change{Name: "$bridge"}).Validate()
	if !errors.Is(err, ErrInvalid) || Detail(err) != want || err.Error() != "invalid user: "+want {
		t.Errorf("got %q with the detail %q", err, Detail(err))
	}
	if got := Detail(ErrFull); got != ErrFull.Error() {
		t.Errorf("the detail of another error is %q", got)
	}
}
