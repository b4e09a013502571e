package replica_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/ban"
	"github.com/rocketmqtt/rocketmqtt/internal/access/replica"
	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// list is what the users and the bans have in common.
type list interface {
	Copy(add replica.AddFile) error
	SetBudgets(urgent, routine replica.Budget)
	Discarded() int64
	CheckJournal() error
	Sweep() error
}

// fixture is a list that has admitted the names a, b and stolen, and has then locked out stolen.
type fixture struct {
	list
	t             *testing.T
	path          string
	older, intact []byte // the journal before and after the last change

	format         replica.Format
	repair         func(path string, data []byte) error
	open           func() error
	admit, lockOut func(name string) error
	admits         func(name string) bool
}

func (f *fixture) useUsers() {
	var l *users.List
	f.format, f.repair = users.Format(), users.Repair
	f.open = func() (err error) {
		l, err = users.Open(users.Options{Path: f.path})
		f.list = l
		return err
	}
	f.admit = func(name string) error { return errorOf(l.Set(f.t.Context(), []users.Change{{Name: name}})) }
	f.lockOut = func(name string) error { return errorOf(l.Delete(f.t.Context(), []string{name})) }
	f.admits = func(name string) bool { return l.Hashes(name) != nil }
}

func (f *fixture) useBans() {
	var l *ban.List
	f.format, f.repair = ban.Format(), ban.Repair
	f.open = func() (err error) {
		l, err = ban.Open(f.path, time.Now)
		f.list = l
		return err
	}
	f.admit = func(name string) error {
		return errors.Join(f.lockOut(name), l.Lift(ban.Key{Kind: ban.User, Value: name}))
	}
	f.lockOut = func(name string) error { return errorOf(l.Add(ban.Key{Kind: ban.User, Value: name}, "", "", 0)) }
	f.admits = func(name string) bool { return l.Check("", name, netip.Addr{}) == nil }
}

func errorOf[T any](_ T, err error) error { return err }

func forBothLists(t *testing.T, test func(t *testing.T, f *fixture)) {
	for name, use := range map[string]func(*fixture){"users": (*fixture).useUsers, "bans": (*fixture).useBans} {
		t.Run(name, func(t *testing.T) {
			f := &fixture{t: t, path: filepath.Join(t.TempDir(), name)}
			use(f)
			testutil.Must(t, errors.Join(f.open(), f.admit("a"), f.admit("b"), f.admit("stolen"), f.open()))
			f.older = f.read()
			testutil.Must(t, f.lockOut("stolen"))
			f.intact = f.read()
			test(t, f)
		})
	}
}

func (f *fixture) read() []byte {
	data, err := os.ReadFile(f.path)
	testutil.Must(f.t, err)
	return data
}

func (f *fixture) write(parts ...[]byte) {
	testutil.Must(f.t, os.RemoveAll(f.path)) // ext4 would flush a truncated file
	testutil.Must(f.t, os.WriteFile(f.path, slices.Concat(parts...), 0o600))
}

func (f *fixture) lastLine() []byte { return f.intact[len(f.older):] }

// restart opens the journal as after a crash, and checks whom the list admits.
func (f *fixture) restart(admitted ...string) {
	f.t.Helper()
	testutil.Must(f.t, f.open())
	for _, name := range []string{"a", "b", "stolen"} {
		if f.admits(name) != slices.Contains(admitted, name) {
			f.t.Fatalf("%s is admitted: %t, with the journal %q", name, f.admits(name), f.read())
		}
	}
}

func (f *fixture) expectDamage(parts ...[]byte) {
	f.t.Helper()
	f.write(parts...)
	if err := f.open(); !errors.Is(err, replica.ErrDamaged) {
		f.t.Fatalf("got %v for %q", err, parts)
	}
}

func TestDamageIsNoticed(t *testing.T) {
	forBothLists(t, func(t *testing.T, f *fixture) {
		for i, b := range f.intact {
			f.expectDamage(f.intact[:i])
			f.expectDamage(f.intact[:i], make([]byte, len(f.intact)-i))
			f.expectDamage(f.intact[:i], []byte{b ^ 1}, f.intact[i+1:])
		}
		lines := slices.Collect(bytes.Lines(f.intact))
		f.expectDamage(lines[0], lines[1], lines[2], lines[4], lines[3])
		f.expectDamage(f.intact, []byte("a mistake\n"))
		testutil.Must(t, os.Remove(f.path))
		if err := f.open(); !errors.Is(err, replica.ErrMissing) {
			t.Errorf("got %v without the file", err)
		}
	})
}

func TestRepairKeepsALostRevocation(t *testing.T) {
	forBothLists(t, func(t *testing.T, f *fixture) {
		f.expectDamage(f.intact[:len(f.older)], make([]byte, len(f.lastLine())))
		testutil.Must(t, f.repair(f.path, f.read()))
		f.restart("a", "b")

		f.expectDamage() // nothing is left
		testutil.Must(t, errors.Join(f.repair(f.path, nil), f.open()))
	})
}

func TestInterruptedWriteIsNoDamage(t *testing.T) {
	forBothLists(t, func(t *testing.T, f *fixture) {
		line := f.lastLine()
		for _, i := range []int{1, len(line) / 2, len(line) - 1} {
			for _, tail := range [][]byte{
				line[:i], slices.Concat(line[:i], make([]byte, len(line)-i)), slices.Concat(make([]byte, i), line[i:]), make([]byte, 2<<20),
			} {
				f.write(f.older, tail)
				f.restart("a", "b", "stolen")
				if f.Discarded() != int64(len(tail)) {
					t.Errorf("%d of %d bytes were discarded", f.Discarded(), len(tail))
				}
				testutil.Must(t, f.lockOut("a"))
				f.restart("b", "stolen")
			}
		}
		f.write(f.older, []byte("\x00\x00\n"), line)
		f.restart("a", "b")
		f.restart("a", "b")
	})
}

func TestOtherWritersCauseNoDamage(t *testing.T) {
	forBothLists(t, func(t *testing.T, f *fixture) {
		header, entries, _ := bytes.Cut(f.intact, []byte("\n"))
		if !f.format.IsEntry(header) {
			t.Errorf("version 0.5 would refuse %q", header)
		}
		f.write(f.older) // copied back
		f.restart("a", "b", "stolen")
		for _, by05 := range [][]byte{slices.Concat(f.older, f.lastLine()), entries} {
			f.write(by05)
			f.restart("a", "b")
			lines := slices.Collect(bytes.Lines(f.read()))
			f.expectDamage(lines[:len(lines)-1]...) // startup has sealed all of it
		}
	})
}

func TestChangeAfterTheFileIsLost(t *testing.T) {
	forBothLists(t, func(t *testing.T, f *fixture) {
		testutil.Must(t, errors.Join(f.CheckJournal(), os.Remove(f.path)))
		if err := f.CheckJournal(); !errors.Is(err, replica.ErrMissing) {
			t.Errorf("got %v", err)
		}
		testutil.Must(t, f.lockOut("a"))
		f.restart("b")
	})
}

func TestCopiedFileIsKept(t *testing.T) {
	for _, start := range []string{"older", "empty"} {
		t.Run(start, func(t *testing.T) {
			forBothLists(t, func(t *testing.T, f *fixture) {
				f.write(f.older)
				if start == "empty" {
					testutil.Must(t, replica.Remove(f.path))
				}
				testutil.Must(t, errors.Join(f.open(), f.CheckJournal()))
				f.write(f.intact)
				if err := f.CheckJournal(); !errors.Is(err, replica.ErrReplaced) {
					t.Errorf("got %v", err)
				}

				testutil.Must(t, errors.Join(f.admit("c"), f.lockOut("c"), f.Sweep(), f.CheckJournal()))
				testutil.Must(t, os.Rename(f.path+replica.IgnoredSuffix, f.path))
				f.restart("a", "b")
			})
		})
	}
}

func TestOwnFileIsNotKept(t *testing.T) {
	forBothLists(t, func(t *testing.T, f *fixture) {
		f.write(f.intact, []byte("interrupted"))
		testutil.Must(t, errors.Join(f.open(), f.lockOut("a"), f.Sweep(), f.repair(f.path, f.read())))
		if _, err := os.Stat(f.path + replica.IgnoredSuffix); err == nil {
			t.Error("the list has moved its own file aside")
		}
	})
}

// Without room for a copy, a journal of version 0.5 opens and takes revocations.
func TestFullDisk(t *testing.T) {
	forBothLists(t, func(t *testing.T, f *fixture) {
		_, entries, _ := bytes.Cut(f.older, []byte("\n"))
		f.write(entries, []byte("interrupted"))
		testutil.Must(t, os.MkdirAll(filepath.Join(f.path+".new", "obstacle"), 0o700))
		f.restart("a", "b", "stolen")
		writes := 0
		f.SetBudgets(func(_ int64, write func() error) error {
			writes++
			if writes > 1 {
				return syscall.ENOSPC
			}
			return write()
		}, nil)
		testutil.Must(t, f.lockOut("stolen"))
		f.restart("a", "b")
		if f.Sweep() == nil {
			t.Error("the missing seal is not reported")
		}
		testutil.Must(t, errors.Join(os.RemoveAll(f.path+".new"), f.Sweep()))
		sealed := f.read()
		f.expectDamage(sealed[:len(sealed)-1])
	})
}

func TestCopyDuringAChange(t *testing.T) {
	forBothLists(t, func(t *testing.T, f *fixture) {
		var copied bytes.Buffer
		testutil.Must(t, f.Copy(func(_ string, _ int64, content func(io.Writer) error) error {
			return errors.Join(f.lockOut("a"), content(&copied))
		}))
		if !bytes.Equal(copied.Bytes(), f.intact) {
			t.Errorf("copied %q", &copied)
		}
	})
}

// Whatever a file holds, it opens after a repair.
func FuzzRepair(f *testing.F) {
	for _, format := range []replica.Format{users.Format(), ban.Format()} {
		f.Add(fmt.Appendln(nil, format.Header("a", "0000000000000001-00000000")))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, use := range []func(*fixture){(*fixture).useUsers, (*fixture).useBans} {
			l := &fixture{t: t, path: filepath.Join(t.TempDir(), "list")}
			use(l)
			l.write(data)
			if l.open() != nil {
				testutil.Must(t, l.repair(l.path, data))
			}
			testutil.Must(t, l.open())
		}
	})
}
