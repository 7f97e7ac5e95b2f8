# A program of the host listens on this port.
services:
  git: {image: "lab:1", command: /lab/web, ports: ["2222:80"]}
