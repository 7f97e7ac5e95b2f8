#include <fcntl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>
#include <uv.h>

#include <cerrno>
#include <cstring>
#include <utility>

#include "io/handover.h"
#include "io/stream.h"
#include "io/stream_impl.h"

namespace kith {

struct Listener::Impl {
  StreamAccess::Impl* server;
  StreamAddress address;
  std::shared_ptr<Accept> on_accept;

  Impl(Loop& loop, StreamAddress at, Accept accept)
      : server(new StreamAccess::Impl(loop, at.is_local())),
        address(std::move(at)),
        on_accept(std::make_shared<Accept>(std::move(accept))) {
    server->user = this;
  }
  ~Impl() { server->close(); }
};

namespace {

/// Makes way for a socket at `path`, or says who is in it.
Status clear_path(const std::string& path) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  if (path.size() >= sizeof address.sun_path) {
    return fail(ErrorCode::kInvalid, path + ": a unix socket's path may have at most " +
                                         std::to_string(sizeof address.sun_path - 1) +
                                         " characters");
  }
  std::memcpy(address.sun_path, path.c_str(), path.size());
  struct stat info {};
  if (lstat(path.c_str(), &info) != 0) {
    if (errno == ENOENT) return {};
    return fail(path + ": " + std::strerror(errno));
  }
  if (!S_ISSOCK(info.st_mode)) {
    return fail(ErrorCode::kConflict,
                path + ": exists and is not a socket; move it away or choose another path");
  }
  const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (fd < 0) return fail(path + ": " + std::strerror(errno));
  const int rc = ::connect(fd, reinterpret_cast<const sockaddr*>(&address), sizeof address);
  const int error = rc == 0 ? 0 : errno;
  ::close(fd);
  if (error == ECONNREFUSED) {
    if (unlink(path.c_str()) == 0 || errno == ENOENT) return {};
    return fail(path + ": " + std::strerror(errno));
  }
  if (error == ENOENT) return {};
  if (error == 0 || error == EAGAIN) {
    return fail(ErrorCode::kConflict, path +
                                          ": another program answers on this socket; stop it "
                                          "or choose another path");
  }
  return fail(path + ": " + std::strerror(error));
}

int bind_local(StreamAccess::Impl* server, const std::string& path, unsigned mode) {
  const mode_t before = umask(0177);
  const int rc = uv_pipe_bind(&server->pipe, path.c_str());
  umask(before);
  if (rc != 0) return rc;
  return chmod(path.c_str(), mode) == 0 ? 0 : -errno;
}

sockaddr_un unix_address(const std::string& path) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  path.copy(address.sun_path, sizeof address.sun_path - 1);
  return address;
}

/// False if the file was removed or replaced, or the configured path has changed.
bool path_leads_to_inherited(const std::string& path, const ListenOptions& options) {
  // listen() makes this process the peer that clients see.
  if (options.inherited < 0 || ::listen(options.inherited, options.backlog) != 0) return false;
  const BoundSocket client(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  const sockaddr_un address = unix_address(path);
  if (::connect(client.fd(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0)
    return errno == EAGAIN;  // clients filled the backlog during the restart
  ucred peer{};
  socklen_t size = sizeof peer;
  return getsockopt(client.fd(), SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 &&
         peer.pid == getpid();
}

/// Binds without libuv, which would remove the file when the listener closes.
Result<BoundSocket> kept_socket(const std::string& path, const ListenOptions& options) {
  if (path_leads_to_inherited(path, options))
    return BoundSocket(fcntl(options.inherited, F_DUPFD_CLOEXEC, 0));
  if (auto clear = clear_path(path); !clear) return fail(clear.error());
  BoundSocket out(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  const sockaddr_un address = unix_address(path);
  if (out.fd() < 0 ||
      ::bind(out.fd(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0 ||
      chmod(path.c_str(), options.mode) != 0 || ::listen(out.fd(), options.backlog) != 0)
    return fail(path + ": " + std::strerror(errno));
  forget_socket(options.keep_as);
  keep_socket(options.keep_as, out.fd());
  return out;
}

}  // namespace

Result<Listener> Listener::open(Loop& loop, const StreamAddress& at, ListenOptions options,
                                Accept on_accept) {
  if (at.is_local() && !options.keep_as.empty() && can_keep_sockets()) {
    auto kept = kept_socket(at.path, options);
    if (!kept) return fail(kept.error());
    auto impl = std::make_unique<Impl>(loop, at, std::move(on_accept));
    const int rc = uv_pipe_open(&impl->server->pipe, kept->fd());
    if (rc == 0) (void)kept->release();
    return start(std::move(impl), rc, options.backlog);
  }
  sockaddr_storage address{};
  if (at.is_local()) {
    if (auto clear = clear_path(at.path); !clear) return fail(clear.error());
  } else {
    const auto parsed = to_sockaddr(at.tcp);
    if (!parsed) return fail(parsed.error());
    address = *parsed;
  }
  auto impl = std::make_unique<Impl>(loop, at, std::move(on_accept));
  auto* server = impl->server;
  const int rc = at.is_local()
                     ? bind_local(server, at.path, options.mode)
                     : uv_tcp_bind(&server->tcp, reinterpret_cast<const sockaddr*>(&address), 0);
  return start(std::move(impl), rc, options.backlog);
}

Result<Listener> Listener::adopt(Loop& loop, int fd, Accept on_accept) {
  sockaddr_un bound{};
  socklen_t size = sizeof bound - 1;  // the path stays terminated
  const bool local = getsockname(fd, reinterpret_cast<sockaddr*>(&bound), &size) == 0 &&
                     bound.sun_family == AF_UNIX;
  auto impl = std::make_unique<Impl>(
      loop, local ? StreamAddress::local(bound.sun_path) : StreamAddress{}, std::move(on_accept));
  const int rc =
      local ? uv_pipe_open(&impl->server->pipe, fd) : uv_tcp_open(&impl->server->tcp, fd);
  if (rc != 0) ::close(fd);
  return start(std::move(impl), rc, ListenOptions{}.backlog);
}

/// `rc`: of what gave the handle its socket.
Result<Listener> Listener::start(std::unique_ptr<Impl> impl, int rc, int backlog) {
  auto* server = impl->server;
  const StreamAddress& at = impl->address;
  if (rc == 0) {
    rc = uv_listen(&server->stream, backlog, [](uv_stream_t* handle, int status) {
      auto* state = static_cast<StreamAccess::Impl*>(handle->data);
      if (status < 0 || state->closing) return;
      auto* accepted = new StreamAccess::Impl(*state->loop, handle->type == UV_NAMED_PIPE);
      ByteStream stream = StreamAccess::wrap(accepted);
      if (uv_accept(handle, &accepted->stream) != 0) return;
      if (handle->type == UV_TCP) {
        uv_tcp_nodelay(&accepted->tcp, 1);
        uv_tcp_keepalive(&accepted->tcp, 1, 15);
      }
      const auto keep = static_cast<Impl*>(state->user)->on_accept;
      (*keep)(std::move(stream));
    });
  }
  if (rc != 0) {
    if (at.is_local()) return fail(at.path + ": " + uv_words(rc));
    return fail(bind_error(at.tcp, "TCP", rc));
  }
  if (!at.is_local()) {
    sockaddr_storage bound{};
    int size = sizeof bound;
    uv_tcp_getsockname(&server->tcp, reinterpret_cast<sockaddr*>(&bound), &size);
    impl->address.tcp = from_sockaddr(reinterpret_cast<const sockaddr*>(&bound));
  }
  return Listener(impl.release());
}

Listener::Listener(Listener&& other) noexcept : impl_(std::exchange(other.impl_, nullptr)) {}

Listener& Listener::operator=(Listener&& other) noexcept {
  std::swap(impl_, other.impl_);
  return *this;
}

Listener::~Listener() {
  delete impl_;
}

StreamAddress Listener::address() const {
  return impl_->address;
}

}  // namespace kith
