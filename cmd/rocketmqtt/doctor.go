package main

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/base/version"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/doctor"
	"github.com/rocketmqtt/rocketmqtt/internal/node/endpoint"
)

type doctorCommand struct {
	source
	User     string `help:"User name for sending the test message. Not needed with signature authentication."`
	Password string `env:"ROCKETMQTT_DOCTOR_PASSWORD" mayBeEmpty:"" help:"Password for --user."`
	Bundle   string `placeholder:"FILE" help:"Also write the findings, metrics, masked settings and profiles to this .tar.gz file, or - for standard output. It has no payloads or secrets, and takes up to 35 seconds."`
}

// Help returns the text that is printed after the usage line.
func (*doctorCommand) Help() string {
	return "For the installed service, run it with sudo. Otherwise, run it as the broker's user, with the same --conf and " +
		"--data-dir. It takes less than 5 seconds, and changes nothing apart from its test message. " +
		"Exits with status 1 if something prevents message delivery."
}

func (d *doctorCommand) run(stdout, stderr io.Writer) (code int) {
	d.selectFiles(toAsk, stderr)
	cfg, report, err := d.load()
	var findings string
	if err != nil {
		printError(stderr, err)
		// The error stays out of a bundle, because a mangled line may show a secret.
		cfg, findings, code = nil, "the configuration is invalid; rocketmqtt check shows why\n", exitUsage
	} else {
		findings, code = d.examine(cfg, report)
		out := stdout
		if d.Bundle == "-" {
			out = stderr
		}
		if _, err := io.WriteString(out, findings); err != nil {
			return reportError(stderr, err)
		}
	}
	if d.Bundle == "" {
		return code
	}
	bundle := doctor.CollectBundle(context.Background(), cfg, report, version.String(), findings)
	return max(code, reportError(stderr, d.saveBundle(bundle, stdout, stderr)))
}

// examine returns the findings as they are printed, and the exit status.
func (d *doctorCommand) examine(cfg *config.Config, report *config.Report) (text string, code int) {
	findings := doctor.ExamineSettings(report)
	findings = append(findings, doctor.Examine(context.Background(), cfg, endpoint.Credentials{User: d.User, Password: d.Password})...)
	findings = append(findings, doctor.ExamineSecurity(cfg)...)
	var b strings.Builder
	for _, f := range findings {
		if f.Level == doctor.Broken {
			code = exitFailed
		}
		fmt.Fprintf(&b, "%-5s %s\n",
			[...]string{doctor.Fine: "ok", doctor.Doubtful: "warn", doctor.Broken: "FAIL"}[f.Level], termtext.Escape(f.Text))
		if f.Hint != "" {
			fmt.Fprintf(&b, "      %s\n", termtext.Escape(f.Hint))
		}
	}
	return b.String(), code
}

func (d *doctorCommand) saveBundle(bundle *doctor.Bundle, stdout, stderr io.Writer) error {
	file, err := createArchiveFile(d.Bundle, stdout)
	if err != nil {
		return err
	}
	defer file.discard()
	file.makePrivate()
	err = bundle.Write(file)
	if err == nil {
		err = file.commit()
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", d.Bundle, err)
	}
	parts := "all"
	for _, line := range bundle.Missing() {
		parts = "the other"
		_, _ = fmt.Fprintln(stderr, termtext.Escape(line))
	}
	_, _ = fmt.Fprintf(stderr, "wrote a bundle with %s parts; it can name hosts, client IDs and topics\n", parts)
	return nil
}
