# Defines the deb and rpm packages. packaging/build sets ARCH, VERSION and BINARIES.
name: rocketmqtt
arch: ${ARCH}
version: ${VERSION}
maintainer: The rocketmqtt maintainers
description: MQTT broker that runs standalone or as a cluster on Apache RocketMQ
license: Apache-2.0
section: net
contents:
  - {src: "${BINARIES}/rocketmqtt", dst: /usr/bin/rocketmqtt, expand: true}
  - {src: packaging/rocketmqtt.service, dst: /usr/lib/systemd/system/rocketmqtt.service, file_info: {mode: 0644}}
  # These files are short and stay the same between releases, so that an upgrade does not prompt
  # about local changes to them. They are not world-readable because they may contain secrets.
  - {src: "packaging/conf/*.conf", dst: /etc/rocketmqtt, type: config|noreplace, file_info: {mode: 0640, group: rocketmqtt}}
  - {src: "conf/*.conf", dst: /usr/share/rocketmqtt/conf, file_info: {mode: 0644}}
  - {src: "packaging/monitoring/*", dst: /usr/share/rocketmqtt/monitoring, file_info: {mode: 0644}}
  - {src: "packaging/fail2ban/*.conf", dst: /usr/share/rocketmqtt/fail2ban, file_info: {mode: 0644}}
  - {src: dist/share/man/man1/rocketmqtt.1.gz, dst: /usr/share/man/man1/rocketmqtt.1.gz, file_info: {mode: 0644}}
  - {src: dist/share/bash-completion/completions/rocketmqtt, dst: /usr/share/bash-completion/completions/rocketmqtt, file_info: {mode: 0644}}
  - {src: dist/share/fish/vendor_completions.d/rocketmqtt.fish, dst: /usr/share/fish/vendor_completions.d/rocketmqtt.fish, file_info: {mode: 0644}}
  # Debian's zsh searches a different directory than that of other distributions.
  - {src: dist/share/zsh/site-functions/_rocketmqtt, dst: /usr/share/zsh/vendor-completions/_rocketmqtt, packager: deb, file_info: {mode: 0644}}
  - {src: dist/share/zsh/site-functions/_rocketmqtt, dst: /usr/share/zsh/site-functions/_rocketmqtt, packager: rpm, file_info: {mode: 0644}}
  # The man page and the systemd unit refer to the manual.
  - {src: dist/manual/, dst: /usr/share/doc/rocketmqtt, file_info: {mode: 0644}}
  - {src: LICENSE, dst: /usr/share/doc/rocketmqtt/copyright, file_info: {mode: 0644}}
  - {src: "${BINARIES}/LICENSES", dst: /usr/share/doc/rocketmqtt/LICENSES, expand: true, file_info: {mode: 0644}}
scripts: {preinstall: packaging/preinstall.sh, postinstall: packaging/postinstall.sh, preremove: packaging/preremove.sh}
overrides:
  deb: {depends: [passwd]}
  rpm: {depends: [/usr/sbin/useradd]}
rpm: {buildhost: reproducible}
