package doctor

import (
	"archive/tar"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// Bundle is what doctor --bundle collects for a bug report.
type Bundle struct {
	version string
	created time.Time
	files   []bundleFile
}

type bundleFile struct {
	name    string
	content []byte
	err     error // why the file is missing
}

// CollectBundle adds the settings and the local node's state to the printed findings. cfg is nil if
// the configuration is invalid. A part that cannot be collected is listed by Missing.
func CollectBundle(ctx context.Context, cfg *config.Config, report *config.Report, version, findings string) *Bundle {
	b := &Bundle{version: version, created: time.Now(), files: []bundleFile{{name: "findings.txt", content: []byte(maskURLs(findings))}}}
	if cfg == nil {
		b.files = append(b.files, bundleFile{name: "all other parts", err: errors.New("the configuration is invalid")})
		return b
	}
	var settings []byte
	for _, v := range report.Values {
		settings = fmt.Appendf(settings, "%s = %s  # %s\n", v.Key, maskSetting(v.Key, v.Value), maskURLs(v.Source))
	}
	b.files = append(b.files, bundleFile{name: "settings.txt", content: settings})
	b.files = append(b.files, newLocalNode(cfg).collectParts(ctx)...)
	return b
}

// Missing returns a line for each reason why parts are missing, with their names.
func (b *Bundle) Missing() (lines []string) {
	var reasons []string
	names := map[string][]string{}
	for _, f := range b.files {
		if f.err == nil {
			continue
		}
		why := maskURLs(f.err.Error())
		if names[why] == nil {
			reasons = append(reasons, why)
		}
		names[why] = append(names[why], f.name)
	}
	for _, why := range reasons {
		lines = append(lines, fmt.Sprintf("missing %s: %s", strings.Join(names[why], ", "), why))
	}
	return lines
}

// Write writes the bundle as a gzipped tar archive.
func (b *Bundle) Write(w io.Writer) error {
	summary := fmt.Appendf(nil, "created %s by rocketmqtt %s on %s/%s with %d cores\n",
		b.created.UTC().Format(time.RFC3339), b.version, runtime.GOOS, runtime.GOARCH, runtime.NumCPU())
	for _, line := range b.Missing() {
		summary = fmt.Appendln(summary, line)
	}
	compressed := gzip.NewWriter(w)
	archive := tar.NewWriter(compressed)
	dir := "rocketmqtt-" + b.created.UTC().Format("20060102-150405") + "/"
	for _, f := range append([]bundleFile{{name: "summary.txt", content: summary}}, b.files...) {
		if f.err != nil {
			continue
		}
		header := &tar.Header{Name: dir + f.name, Size: int64(len(f.content)), Mode: 0o600, ModTime: b.created.Truncate(time.Second)}
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		if _, err := archive.Write(f.content); err != nil {
			return err
		}
	}
	return cmp.Or(archive.Close(), compressed.Close())
}
