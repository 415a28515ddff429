// The public API of @moldau/testcontainers.

export { MoldauContainer, StartedMoldauContainer } from './moldau-container.ts';
