#include "engine/docker/docker_images.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <set>
#include <utility>

#include "base/json.h"
#include "io/http.h"

namespace kith {
namespace {

using Outcome = ImageFetched::Outcome;

/// Docker does not flush the layers that it unpacks. After a power cut it would still list the
/// image, with empty files.
bool flush_images(const ImageStore& store) {
  const int folder =
      open(measure_image_disk(store).dir.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  const bool done = folder >= 0 && syncfs(folder) == 0;
  if (folder >= 0) close(folder);
  return done;
}

/// Not an array unless the engine answered with one.
Json body_of(const Result<HttpResponse>& answer) {
  return answer && answer->status == 200 ? parse_sorted(answer->body) : Json();
}

std::vector<FetchedImage> fetched_images(const Json& list) {
  std::vector<FetchedImage> out;
  for (const Json& entry : list) {
    FetchedImage image{{}, text(at(entry, "Id"))};
    if (const Json& size = at(entry, "Size"); size.is_number_unsigned())
      image.size = size.get<uint64_t>();
    for (const Json& digest : at(entry, "RepoDigests"))
      image.digests.push_back(ImageName::parse(text(digest)).digest);
    std::vector<std::string> own;
    for (const Json& name : at(entry, "RepoTags")) {
      std::string tag = text(name);
      if (!key_of_fetched_tag(tag).empty())
        own.push_back(std::move(tag));
      else if (tag.find('@') == std::string::npos)  // the containerd store lists digests here too
        image.shared = true;
    }
    for (std::string& tag : own) out.emplace_back(image).tag = std::move(tag);
  }
  return out;
}

}  // namespace

struct DockerImages::Shared {
  ImageRequest request;
  std::vector<std::weak_ptr<Waiter>> waiters;
  std::unique_ptr<ImageSupply> supply;  ///< null once it has ended
};

struct DockerImages::Waiter {
  std::shared_ptr<Shared> shared;
  ImageSupply::Progress progress;
  ImageSupply::Done done;
};

DockerImages::Ticket DockerImages::obtain(const ImageRequest& request,
                                          ImageSupply::Progress progress, ImageSupply::Done done) {
  std::shared_ptr<Shared> shared;
  std::erase_if(supplies_, [&](const std::weak_ptr<Shared>& weak) {
    const auto one = weak.lock();
    if (one && one->supply && one->request == request) shared = one;
    return !one || !one->supply;
  });
  if (!shared) {
    shared = std::make_shared<Shared>();
    shared->request = request;
    shared->supply = std::make_unique<ImageSupply>(
        engines_, request,
        [all = &shared->waiters](const std::string& message, bool at_once) {
          for (const auto& weak : *all)
            if (const Ticket waiter = weak.lock()) waiter->progress(message, at_once);
        },
        [self = shared.get()](const Result<std::string>& reference) {
          const std::unique_ptr<ImageSupply> ended = std::move(self->supply);
          for (const auto& weak : std::exchange(self->waiters, {}))
            if (const Ticket waiter = weak.lock()) waiter->done(reference);
        });
    supplies_.push_back(shared);
  }
  auto waiter = std::make_shared<Waiter>(Waiter{shared, std::move(progress), std::move(done)});
  std::erase_if(shared->waiters, [](const auto& weak) { return weak.expired(); });
  shared->waiters.push_back(waiter);
  return waiter;
}

void DockerImages::run(const ImageCommand& command) {
  std::visit([this](const auto& one) { on(one); }, command);
}

void DockerImages::on(const ListImages&) {
  if (!following_) follow_events();
  call_ = engines_.ask("GET", "/images/json", [this](const Result<HttpResponse>& listed) {
    const Json list = body_of(listed);
    if (!list.is_array()) return on_event_(ImageList{});
    std::vector<FetchedImage> images = fetched_images(list);
    if (images.empty()) return on_event_(ImageList{std::move(images)});
    const auto mark_used = [this, images](const Result<HttpResponse>& answer) mutable {
      const Json containers = body_of(answer);
      if (!containers.is_array()) return on_event_(ImageList{});
      std::set<std::string> used;
      for (const Json& container : containers) used.insert(text(at(container, "ImageID")));
      for (FetchedImage& image : images) image.used = used.contains(image.id);
      on_event_(ImageList{std::move(images)});
    };
    call_ = engines_.ask("GET", "/containers/json?all=1", mark_used);
  });
}

void DockerImages::on(const FetchImage& command) {
  on(CancelFetch{});
  search_ = std::make_unique<ImageSearch>(
      engines_, command.request.pin, std::vector<ImagePeer>{},
      [this, command](const Result<ImageSearch::Found>& here) {
        if (here) return on_event_(ImageFetched{Outcome::kPresent});
        if (here.error().code == ErrorCode::kNotFound) return measure(command);
        on_event_(ImageFetched{Outcome::kFailed, 0, here.error().message});
      });
}

void DockerImages::measure(const FetchImage& command) {
  const ImagePin& pin = command.request.pin;
  std::vector<ImagePeer> peers = engines_.peers_for(pin.name);
  if (pin.size != 0 || peers.empty()) return check_room(command, pin.size);
  search_ = std::make_unique<ImageSearch>(engines_, pin, std::move(peers),
                                          [this, command](const Result<ImageSearch::Found>& found) {
                                            check_room(command, found ? found->image.size : 0);
                                          });
}

void DockerImages::check_room(const FetchImage& command, uint64_t size) {
  if (command.room == 0 || size > command.room)
    return on_event_(ImageFetched{Outcome::kOverLimit, size});
  const auto checked = [this, request = command.request, size,
                        number = fetch_number_](const ImageDisk& disk) {
    if (number != fetch_number_) return;
    // An engine holds the download and the unpacked layers at the same time.
    if (disk.free >= kKeptFree && (disk.free - kKeptFree) / 2 >= size) return fetch(request);
    on_event_(ImageFetched{Outcome::kFailed, size,
                           "only " + std::to_string(disk.free >> 20) + " MiB are free in " +
                               disk.dir + ", and the image has " + std::to_string(size >> 20) +
                               " MiB. Make room for twice that, plus " +
                               std::to_string(kKeptFree >> 30) + " GiB"});
  };
  if (!disk_) disk_ = std::make_unique<Worker>(engines_.loop);
  if (!disk_->submit([store = store_] { return measure_image_disk(store); }, checked))
    on_event_(ImageFetched{Outcome::kFailed, size, "the disk of Docker's images does not answer"});
}

void DockerImages::fetch(const ImageRequest& request) {
  background_ = obtain(
      request, [](const std::string&, bool) {},
      [this](const Result<std::string>& reference) {
        background_.reset();
        if (!reference)
          return on_event_(ImageFetched{Outcome::kFailed, 0, reference.error().message});
        const auto flushed = [this, number = fetch_number_](bool /*done*/) {
          if (number == fetch_number_) on_event_(ImageFetched{Outcome::kFetched});
        };
        if (!disk_->submit([store = store_] { return flush_images(store); }, flushed))
          flushed(false);
      });
}

void DockerImages::on(const CancelFetch&) {
  ++fetch_number_;
  search_.reset();
  background_.reset();
}

void DockerImages::on(const RemoveImage& command) {
  call_ = engines_.ask(
      "DELETE", "/images/" + percent_encode(command.tag) + "?noprune=1",
      [this](const Result<HttpResponse>& answer) {
        on_event_(ImageRemoved{answer && (answer->status == 200 || answer->status == 404)});
      });
}

void DockerImages::on(const IdentifyImage& command) {
  const auto inspect_image = [this](const Result<HttpResponse>& inspected) {
    const Json container = body_of(inspected);
    const std::string id = text(at(container, "Image"));
    if (id.empty()) return on_event_(ContainerImage{});
    const bool by_digest =
        text(at(at(container, "Config"), "Image")).find('@') != std::string::npos;
    call_ = engines_.ask("GET", "/images/" + percent_encode(id) + "/json",
                         [this, by_digest](const Result<HttpResponse>& answer) {
                           auto image = parse_image_info(answer ? answer->body : "");
                           if (image && by_digest) image->pulled = true;
                           on_event_(ContainerImage{std::move(image)});
                         });
  };
  call_ = engines_.ask("GET", "/containers/" + percent_encode(command.container_id) + "/json",
                       inspect_image);
}

// Events replace polling, which would wake a sleeping disk.
void DockerImages::follow_events() {
  following_ = true;
  event_line_.clear();
  const std::string filters =
      R"({"type":["image","container"],"event":["tag","untag","delete","destroy"]})";
  HttpClient::StreamCallbacks callbacks;
  callbacks.on_head = [](const HttpResponseHead&) {};
  callbacks.on_data = [this](ByteView data) { read_events(data); };
  callbacks.on_end = [this](const Status&) { following_ = false; };
  events_ = engines_.client.stream({"GET",
                                    engines_.prefix + "/events?filters=" + percent_encode(filters),
                                    {{"Host", "docker"}},
                                    {}},
                                   {.timeout = engines_.patience.answer}, std::move(callbacks));
}

void DockerImages::read_events(ByteView data) {
  using enum ImagesChanged::What;
  event_line_ += as_text(data);
  for (size_t end = 0; (end = event_line_.find('\n')) != std::string::npos;) {
    const Json event = parse_sorted(event_line_.substr(0, end));
    event_line_.erase(0, end + 1);
    const std::string action = text(at(event, "Action"));
    if (action == "tag") on_event_(ImagesChanged{kTagAdded});
    if (action == "untag" || action == "delete") on_event_(ImagesChanged{kImageRemoved});
    if (action == "destroy") on_event_(ImagesChanged{kContainerRemoved});
  }
  if (event_line_.size() > kMaxEventLine) event_line_.clear();
}

}  // namespace kith
