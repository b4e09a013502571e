package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"os"
	"runtime/pprof"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

const deviceLabelKey = "fleet-device"

// deviceLabel marks the goroutines of a Host's devices in a CPU profile.
var deviceLabel = pprof.WithLabels(context.Background(), pprof.Labels(deviceLabelKey, "true"))

// cpuProfile measures the CPU time of the goroutines that have deviceLabel.
type cpuProfile struct {
	data bytes.Buffer
	file string
}

func (p *cpuProfile) start(file string) error {
	*p = cpuProfile{file: file}
	return pprof.StartCPUProfile(&p.data)
}

func (p *cpuProfile) stop() (time.Duration, error) {
	pprof.StopCPUProfile()
	if p.file != "" {
		if err := os.WriteFile(p.file, p.data.Bytes(), 0o600); err != nil {
			return 0, err
		}
	}
	r, err := gzip.NewReader(&p.data)
	if err != nil {
		return 0, err
	}
	profile, err := io.ReadAll(r)
	if err != nil {
		return 0, err
	}
	return labeledTime(profile, deviceLabelKey)
}

// Field numbers in pprof's profile.proto.
const (
	profileSample, profileStrings = 2, 6
	sampleValue, sampleLabel      = 2, 3
	labelKey                      = 1
)

// labeledTime adds up the CPU time of the samples that have a label with the given key.
func labeledTime(profile []byte, key string) (total time.Duration, err error) {
	// fields returns the values of a field, each as a varint or without its length.
	fields := func(message []byte, want protowire.Number) (values [][]byte) {
		for len(message) > 0 {
			number, kind, size := protowire.ConsumeField(message)
			if size < 0 {
				err = errors.New("malformed CPU profile")
				return nil
			}
			if number == want {
				value := message[protowire.SizeTag(number):size]
				if kind == protowire.BytesType {
					value, _ = protowire.ConsumeBytes(value)
				}
				values = append(values, value)
			}
			message = message[size:]
		}
		return values
	}
	last := func(values [][]byte) uint64 { // Go does not pack a list of two numbers
		if len(values) == 0 {
			return 0
		}
		n, _ := protowire.ConsumeVarint(values[len(values)-1])
		return n
	}

	index := slices.IndexFunc(fields(profile, profileStrings), func(s []byte) bool { return string(s) == key })
	hasKey := func(label []byte) bool { return int(last(fields(label, labelKey))) == index }
	for _, sample := range fields(profile, profileSample) {
		if slices.ContainsFunc(fields(sample, sampleLabel), hasKey) {
			total += time.Duration(last(fields(sample, sampleValue))) // a count, and nanoseconds
		}
	}
	return total, err
}
