//! The standard gRPC services for health and reflection. Both answer every peer that the port
//! accepts.

use crate::{Class, ServerBuilder, until_stop::UntilStop, v1};
pub use tonic_health::{ServingStatus, server::HealthReporter};
use tonic_reflection::server::Builder;

/// The descriptors are made by this build: they cannot fail to parse.
const DESCRIBED: &str = "the descriptors come from this build's own compiler run";

impl ServerBuilder {
    /// Adds `grpc.health.v1`, and reflection in the versions v1 and v1alpha, which older tools
    /// need. The reporter starts with the whole server as `SERVING`; change that before serving if
    /// it is not true.
    #[must_use]
    pub fn described(self, class: &Class) -> (Self, HealthReporter) {
        let (reporter, health) = tonic_health::server::health_reporter();
        let v1 = UntilStop::new(descriptors().build_v1().expect(DESCRIBED), &self.stop);
        let v1alpha = UntilStop::new(descriptors().build_v1alpha().expect(DESCRIBED), &self.stop);
        let health = UntilStop::new(crate::bounded!(health, MAX_HEALTH_BYTES), &self.stop);
        let builder =
            self.add_service(class, health).add_service(class, v1).add_service(class, v1alpha);
        (builder, reporter)
    }
}

/// The health status of a port: for the whole server and for each service by name.
#[derive(Clone, Debug)]
pub struct ServiceHealth {
    reporter: HealthReporter,
    services: Vec<&'static str>,
}

impl ServiceHealth {
    /// Creates the status for all services that `builder` has.
    #[must_use]
    pub fn of_port(reporter: HealthReporter, builder: &ServerBuilder) -> Self {
        Self { reporter, services: builder.services().to_vec() }
    }

    /// Sets the status that health checks and watchers see.
    pub async fn report(&self, serving: bool) {
        let status = if serving { ServingStatus::Serving } else { ServingStatus::NotServing };
        // In `grpc.health.v1`, the empty name means the whole server.
        for service in self.services.iter().copied().chain([""]) {
            self.reporter.set_service_status(service, status).await;
        }
    }
}

/// The services that [`ServerBuilder::described`] adds.
pub(crate) const DESCRIBING: [&str; 3] = [
    "grpc.health.v1.Health",
    "grpc.reflection.v1.ServerReflection",
    "grpc.reflection.v1alpha.ServerReflection",
];

/// The size limit of health messages, which hold only the name of a service.
const MAX_HEALTH_BYTES: usize = 4096;

fn descriptors() -> Builder<'static> {
    Builder::configure()
        .register_encoded_file_descriptor_set(v1::FILE_DESCRIPTOR_SET)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
}
