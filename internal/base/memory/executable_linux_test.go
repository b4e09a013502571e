package memory

import (
	"slices"
	"testing"
)

const smapsSample = `00400000-015f5000 r-xp 00000000 fe:00 17                                 /opt/my broker
Rss:               16084 kB
Anonymous:             0 kB
VmFlags: rd ex mr mw me
015f5000-02000000 r--p 011f5000 fe:00 17                                 /opt/my broker
Anonymous:             0 kB
02000000-02b0c000 r--p 01c00000 fe:00 17                                 /opt/my broker
Anonymous:          4096 kB
02b0c000-02bb1000 rw-p 0270c000 fe:00 17                                 /opt/my broker
Anonymous:             0 kB
02bb1000-04c0f000 r--p 00000000 00:00 0
Anonymous:             0 kB
05000000-05001000 r-xp 00000000 fe:00 18                                 /srv/opt/my broker
Anonymous:             0 kB
`

// Releasing a mapping that has changes, or can get some, would corrupt the program.
func TestUnmodifiedMappings(t *testing.T) {
	want := []mapping{{0x400000, 0x15f5000}, {0x15f5000, 0x2000000}}
	if got := unmodifiedMappings(smapsSample, "/opt/my broker"); !slices.Equal(got, want) {
		t.Errorf("found %x, want %x", got, want)
	}
}

func FuzzUnmodifiedMappings(f *testing.F) {
	f.Add(smapsSample)
	f.Fuzz(func(t *testing.T, smaps string) {
		for _, m := range unmodifiedMappings(smaps, "/opt/my broker") {
			if m.start >= m.end {
				t.Errorf("the mapping %x has no length", m)
			}
		}
	})
}
